#!/bin/sh
# Process 1 of the guest: containerd, registries that fail, the kubelet, and then the commands from the console.
export PATH=/usr/bin:/usr/sbin:/bin:/sbin GOGC=400 GODEBUG=asyncpreemptoff=1
mkdir -p /proc /sys /dev /run /tmp /var/log /etc/cni/net.d /etc/containerd /empty
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm
mount -t devpts pts /dev/pts
mount -t tmpfs run /run
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared /
ln -s /run /var/run
hostname guest
echo guest | md5sum | cut -c1-32 >/etc/machine-id
echo 'root:x:0:0::/:/bin/sh' >/etc/passwd
echo '127.0.0.1 localhost' >/etc/hosts
touch /etc/resolv.conf /etc/os-release
ip link set lo up
ip link set eth0 up
ip addr add 10.0.2.15/8 dev eth0
# The Pods are in QEMU's network too, so they reach its forwarded ports without NAT.
echo 1 >/proc/sys/net/ipv4/conf/eth0/proxy_arp

cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "pause:1"
  disable_apparmor = true
  cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options = {BinaryName = "/usr/bin/crun"}
END
tee /etc/cni/saved >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods",
 "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "10.0.0.0/8"}]}}]}
END
cat >/etc/kubeconfig <<END
clusters: [{name: host, cluster: {server: "https://10.0.0.1", insecure-skip-tls-verify: true}}]
users: [{name: host, user: {token: admin}}]
contexts: [{name: host, context: {cluster: host, user: host}}]
current-context: host
END
cat >/etc/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
makeIPTablesUtilChains: false
resolvConf: ""
clusterDNS: [127.0.0.1]
enableServer: false
authentication: {anonymous: {enabled: false}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
serializeImagePulls: false
runtimeRequestTimeout: 5m
volumeStatsAggPeriod: 15s
evictionHard: {memory.available: 100Mi, nodefs.available: 5%}
END

# Registries: 5000 has no image, 5001 wants a password, 5002 never answers.
echo '/:user:password' >/etc/private.conf
httpd -p 127.0.0.1:5000 -h /empty
httpd -p 127.0.0.1:5001 -h /empty -c /etc/private.conf
nc -ll -p 5002 -e sleep 3600 &
# In place of `kubectl port-forward` to the chart's server.
nc -ll -p 8470 -e sh -c 'exec nc "$(cat /run/server)" 8470' &

containerd --log-level warn &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
ctr -n k8s.io images import /images.tar
[ -b /dev/vdb ] && ctr -n k8s.io images import /dev/vdb
kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubeconfig --node-ip 10.0.2.15 \
  --housekeeping-interval 60s >/var/log/kubelet.log 2>&1 &
export KUBELET=$!
# With its own weight, the kubelet starves the Pods of a slow guest.
while sleep 10; do [ -d /sys/fs/cgroup/kubepods ] && echo 400 >/sys/fs/cgroup/kubepods/cpu.weight; done &
while read -r command; do sh -c "$command" </dev/null; done
