/**
 * Variables that Kubernetes (and Docker links) set for a service named balsa or balsa-…:
 * BALSA_SERVICE_HOST, BALSA_PORT=tcp://10.0.0.1:6379, BALSA_PORT_6379_TCP_ADDR.
 */
const NAME = /_SERVICE_(HOST|PORT(_.*)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/;
const VALUE = /^(tcp|udp|sctp):\/\//;

/** Whether a variable is the address of a service, and not a setting. */
export function isServiceVariable(name: string, value: string): boolean {
  return NAME.test(name) || (name.endsWith("_PORT") && VALUE.test(value));
}
