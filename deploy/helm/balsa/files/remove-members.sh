#!/bin/sh
# Removes the members whose pods an upgrade is about to delete. If that fails, so does the upgrade.
# It also fails if the replacement of a pod would take a second voter down.
# Pods are NAME-0.DOMAIN to NAME-(VOTERS - 1).DOMAIN, and NAME-read-0.DOMAIN and so on.
# Usage: NAME=… DOMAIN=… VOTERS=… READ_REPLICAS=… remove-members.sh [FLAGS OF balsa status]
set -eu

host=
i=0
while [ -z "$host" ] && [ "$i" -lt "$VOTERS" ]; do
  if status=$(balsa status -h "$NAME-$i.$DOMAIN" "$@"); then host=$NAME-$i.$DOMAIN; fi
  i=$((i + 1))
done

if [ -z "$host" ]; then
  # An upgrade that deletes no pod may be the one that repairs the cluster.
  for pod in "$NAME-$VOTERS" "$NAME-read-$READ_REPLICAS"; do
    if getent hosts "$pod.$DOMAIN" >/dev/null; then
      echo "No remaining voter answers, so $pod cannot be removed from the cluster." >&2
      exit 1
    fi
  done
  exit 0
fi

# The last pod is replaced first, and the update then waits for it. So that one may be down, as it
# is after an upgrade that failed.
down=$(echo "$status" | awk -v name="$NAME" -v voters="$VOTERS" '
  $1 ~ /^[0-9]+$/ {
    pod = $2; sub(/\..*/, "", pod)
    ordinal = pod; sub(/.*-/, "", ordinal)
    if (pod == name "-" ordinal && ordinal + 0 < voters + 0) print ordinal, pod, $4
  }' | sort -n | sed '$d' | awk '$3 == "down" { print $2 }')
for pod in $down; do
  if [ "${REFUSE_WHEN_VOTER_DOWN:-true}" = true ] && ! balsa status -h "$pod.$DOMAIN" "$@" >/dev/null; then
    echo "The voter $pod is down, so replacing another pod could cost the majority. Repair it" \
      "first. If this upgrade is the repair, set rollout.refuseWhenVoterDown=false, and delete" \
      "the pod $pod to update it first." >&2
    exit 1
  fi
done

# Members that are down go first: without them, each later removal has a majority.
surplus=$(echo "$status" | awk -v name="$NAME" -v voters="$VOTERS" -v replicas="$READ_REPLICAS" '
  $1 ~ /^[0-9]+$/ {
    pod = $2; sub(/\..*/, "", pod)
    ordinal = pod; sub(/.*-/, "", ordinal)
    if (pod == name "-" ordinal && ordinal + 0 >= voters + 0 ||
      pod == name "-read-" ordinal && ordinal + 0 >= replicas + 0) print ($4 != "down"), $1
  }' | sort | cut -d " " -f 2)
for id in $surplus; do
  balsa remove -h "$host" "$@" "$id"
done
