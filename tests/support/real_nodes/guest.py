"""A node in QEMU, built from packages of Debian 12. It reaches only the API server and a database.

A kubelet changes cgroups, mounts and sysctls, so it never runs on the machine itself.
"""

import hashlib
import io
import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from support.api_servers.real_api_server import ASSETS, SERVICE_ADDRESS

IMAGE = "busybox:1.35"
DATABASE = "10.0.2.100:5432"

_QEMU = "qemu-system-x86_64"
_KUBELET = Path(ASSETS or "", "kubelet")
_INIT = Path(__file__).with_name("guest_init.sh")
_MKE2FS = shutil.which("mke2fs", path=f"{os.defpath}:/usr/sbin:/sbin")
_PACKAGES = """busybox-static containerd containernetworking-plugins crun libc6 libcap2 libgcrypt20
libgpg-error0 liblz4-1 liblzma5 libseccomp2 libsystemd0 libyajl2 libzstd1"""
_MODULES = """virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci virtio_blk \
failover net_failover virtio_net overlay veth"""
_FIRST_INIT = f"""#!/busybox sh
/busybox mkdir -p /bin /dev /new; /busybox --install -s /bin; mount -t devtmpfs dev /dev
for module in {_MODULES}; do insmod /$module.ko; done
until [ -b /dev/vda ]; do sleep .1; done
mount -t ext4 -o nobarrier /dev/vda /new; exec switch_root /new /init
"""
_BOOT = """console=ttyS0 quiet panic=-1 mitigations=off tsc=reliable init_on_alloc=0 norandmaps nokaslr \
highres=off psi=0 audit=0 randomize_kstack_offset=off nowatchdog lsm=capability"""
"""Most of these make an emulated guest faster."""


class ChartDevices(NamedTuple):
    """What the guest gets for the Helm chart."""

    image_archive: Path
    """It is the second disk, from which the guest imports the image."""
    database_socket: Path
    """The Pods reach it at DATABASE."""
    server_port: int
    """This port on loopback leads to the Pod whose address is in the guest's /run/server."""


def missing_prerequisite() -> str | None:
    """Return what this machine lacks to run the guest; None if it lacks nothing."""
    if not shutil.which(_QEMU):
        return f"{_QEMU} is missing: apt install qemu-system-x86"
    if not _KUBELET.is_file():
        return "KUBEBUILDER_ASSETS has no kubelet: install kubernetes-node from conda-forge there"
    is_debian = platform.system() == "Linux" and "bookworm" in platform.freedesktop_os_release().values()
    if not (is_debian and platform.machine() == "x86_64"):
        return "the guest needs Debian 12 on amd64: elsewhere, name a cluster with CONTEXT=NAME"
    return None if _MKE2FS else "mke2fs is missing: apt install e2fsprogs"


@contextmanager
def guest(folder: Path, port: int, chart: ChartDevices | None) -> Iterator[Callable[[str], object]]:
    """Boot a node of the API server at `port`. Yields what sends a command to its shell."""
    built = _guest_folder()
    relay = f"{shlex.quote(str(built / 'busybox'))} nc 127.0.0.1 {port}"
    network = f"user,id=n,net=10.0.0.0/8,restrict=on,ipv6=off,guestfwd=tcp:{SERVICE_ADDRESS}:443-cmd:{relay}"
    disks = ["-drive", "file=root.img,format=raw,if=virtio,snapshot=on"]
    if chart:
        network += f",guestfwd=tcp:{DATABASE}-cmd:socat - UNIX-CONNECT:{chart.database_socket}"
        network += f",hostfwd=tcp:127.0.0.1:{chart.server_port}-10.0.2.15:8470"
        disks += ["-drive", f"file={chart.image_archive},format=raw,if=virtio,readonly=on"]
    # Where the processor cannot virtualize, /dev/kvm may still open, and the guest then never boots.
    kvm = "-accel kvm" if re.search(r"\b(vmx|svm)\b", Path("/proc/cpuinfo").read_text()) else ""
    command = [
        *shlex.split(f"{_QEMU} {kvm} -accel tcg,tb-size=512 -smp 1 -m 3072 -nodefaults -no-reboot"),
        *shlex.split("-cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt -display none -serial stdio"),
        *("-kernel", "vmlinuz", "-initrd", "initrd", "-append", _BOOT),
        *disks,
        *("-netdev", network, "-device", "virtio-net-pci,netdev=n,romfile="),
    ]
    with (
        (folder / "guest.log").open("wb") as log,
        subprocess.Popen(
            command,
            cwd=built,
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            bufsize=0,
            start_new_session=True,
        ) as qemu,
    ):
        try:
            yield lambda line: qemu.stdin.write(f"{line}\n".encode())
        finally:
            qemu.kill()


def _guest_folder() -> Path:
    """The folder with kernel and disk. It is built again when the kubelet or this recipe changes."""
    digest = hashlib.sha256(b"".join(each.read_bytes() for each in (Path(__file__), _INIT, _KUBELET)))
    built = Path.home() / ".cache" / "ganger" / f"guest-{digest.hexdigest()[:12]}"
    if not built.is_dir():
        print(f"Building the guest in {built}", flush=True)
        built.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=built.parent) as work:
            _build(Path(work)).rename(built)
    return built


def _build(work: Path) -> Path:
    def run(*words: object, cwd: Path = work, given: bytes = b"") -> bytes:
        command = list(map(str, words))
        return subprocess.run(command, cwd=cwd, input=given, capture_output=True, check=True).stdout

    root, first, out = (work / name for name in ("root", "first", "out"))
    first.mkdir()
    out.mkdir()
    kernel = re.findall(r"Depends: (\S+)", run("apt-cache", "depends", "linux-image-cloud-amd64").decode())
    run("apt-get", "download", *kernel, *_PACKAGES.split())
    for package in work.glob("*.deb"):
        run("dpkg", "--extract", package, "kernel" if package.name.startswith("linux-") else root)
    busybox = root / "bin" / "busybox"
    applets = set(run(busybox, "--list").decode().split()) - {"busybox"}
    for applet in applets:
        busybox.with_name(applet).symlink_to("busybox")
    (root / "images.tar").write_bytes(_images(busybox.parent))
    shutil.copy(_KUBELET, root / "usr" / "bin")
    shutil.copy(_INIT, root / "init")
    (first / "init").write_text(_FIRST_INIT)
    for each in (root, first):
        (each / "init").chmod(0o755)
    for each in (busybox, *(next(work.glob(f"kernel/**/{name}.ko")) for name in _MODULES.split())):
        shutil.copy(each, first)
    names = "\n".join(each.name for each in first.iterdir()).encode()
    (out / "initrd").write_bytes(run(busybox, "cpio", "-o", "-H", "newc", cwd=first, given=names))
    shutil.copy(next(work.glob("kernel/boot/vmlinuz-*")), out / "vmlinuz")
    shutil.copy(busybox, out)
    run(_MKE2FS, "-q", "-t", "ext4", "-O", "^has_journal", "-d", root, out / "root.img", "3G")
    return out


def _images(programs: Path) -> bytes:
    """IMAGE and the image of sandboxes, as `docker save` writes them."""
    layer, archive = io.BytesIO(), io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        tar.add(programs, "bin")
    rootfs = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]}
    commands = {IMAGE: ["sh"], "pause:1": ["sh", "-c", "trap exit TERM; sleep 999999 & wait"]}
    files = {"layer.tar": layer.getvalue()}
    for name, command in commands.items():
        config = {"Cmd": command, "Env": ["PATH=/bin"]}
        image = {"architecture": "amd64", "os": "linux", "config": config, "rootfs": rootfs}
        files[name] = json.dumps(image).encode()
    listed = [{"Config": name, "RepoTags": [name], "Layers": ["layer.tar"]} for name in commands]
    files["manifest.json"] = json.dumps(listed).encode()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()
