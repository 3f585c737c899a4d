#!/bin/sh
# Imitates Istio's sidecar under strict mTLS, on the peer port and the admin port. Connections that the annotations do not
# exclude go to a proxy, which has a certificate of another CA and demands one of that CA.
# Variables: POD_IP; EXCLUDE_INBOUND and EXCLUDE_OUTBOUND, lists of ports with commas.
set -eu

# intercept HOOK EXCLUDED
intercept() {
  nft add chain ip mesh "$1" "{ type nat hook $1 priority -100; }"
  for port in 5680 5690; do
    case ",$2," in
      *",$port,"*) ;;
      *) nft add rule ip mesh "$1" ip daddr != 127.0.0.0/8 tcp dport "$port" dnat to "$POD_IP:15006" ;;
    esac
  done
}

nft add table ip mesh
intercept prerouting "$EXCLUDE_INBOUND"
intercept output "$EXCLUDE_OUTBOUND"
touch /tmp/intercepting
exec socat -lf /dev/null OPENSSL-LISTEN:15006,fork,reuseaddr,cert=/usr/local/mesh.pem,cafile=/usr/local/mesh.pem,verify=1 OPEN:/dev/null
