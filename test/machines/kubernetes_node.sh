#!/usr/bin/env bash
# Usage: kubernetes_node.sh VOLUMES KUBELET_PORT. Makes a guest a node of the cluster in ~/kubeconfig.
set -euo pipefail
address=10.0.2.15
mkdir -p /etc/cni/net.d pause
for number in $(seq "$1"); do install -d -m 777 "/volumes/$number"; done

# The image of each pod's first container, which only holds its namespaces.
cp /bin/busybox pause/
tar -cf layer.tar -C pause .
layer=$(sha256sum <layer.tar | cut -d ' ' -f 1)
cat >config.json <<END
{ "architecture": "amd64", "os": "linux", "config": { "Entrypoint": ["/busybox", "sleep", "1000000"] },
  "rootfs": { "type": "layers", "diff_ids": ["sha256:$layer"] } }
END
echo '[{ "Config": "config.json", "RepoTags": ["pause:1"], "Layers": ["layer.tar"] }]' >manifest.json
tar -cf pause.tar manifest.json config.json layer.tar

containerd config default | sed -e 's#sandbox_image = .*#sandbox_image = "pause:1"#' \
  -e 's#SystemdCgroup = false#SystemdCgroup = true#' -e 's#/opt/cni/bin#/usr/lib/cni#' \
  >/etc/containerd/config.toml
cat >/etc/cni/net.d/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": { "type": "host-local", "subnet": "10.244.0.0/24" } }] }
END
# kube-proxy ends if it starts before the kubelet has loaded nf_conntrack.
modprobe -a br_netfilter nf_conntrack
# Without a route, the guest itself cannot connect to a Service.
ip route add 10.96.0.0/24 dev eth0
# The guest must resolve the names that Balsa gives to cluster clients.
echo "nameserver $address" >/etc/resolv.conf
systemctl start containerd
images() { ctr --namespace k8s.io images "$@"; }
images import pause.tar
images import /media/image.tar
# A second tag, for upgrades.
image=$(images list --quiet | grep /balsa:)
images tag "$image" "${image%:*}:next"

cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
port: $2
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
END
cat >Corefile <<END
.:53 {
  kubernetes cluster.local {
    kubeconfig $HOME/kubeconfig test
  }
}
END
# The API server connects to the kubelet by the node's name, for kubectl exec.
node=(--kubeconfig ~/kubeconfig --hostname-override localhost)
systemd-run --unit kubelet /media/kubelet "${node[@]}" --config ~/kubelet.yaml --node-ip $address
systemd-run --unit kube-proxy /media/kube-proxy "${node[@]}" --conntrack-max-per-core 0
systemd-run --unit coredns /media/coredns -conf ~/Corefile
