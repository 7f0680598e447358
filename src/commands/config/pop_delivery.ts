/** The parameter that says what happens to a popped element whose reply may have been lost. */
export const POP_DELIVERY = "pop-delivery";

export type PopDelivery = "at-most-once" | "at-least-once";
