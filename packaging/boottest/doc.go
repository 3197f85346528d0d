// Package boottest boots whole machines in QEMU, without KVM, and tests nodes in them.
//
// TestMachine_RunsScripts tests the node on a machine that differs from the one that runs the
// tests: with only cgroup version 2, an initramfs as root directory, and a kernel whose IPVS,
// IPsec and VXLAN are modules that only the node loads. It boots Debian's cloud kernel with
// this package's own test binary as the first process (stages_test.go). That process mounts
// the usual file systems and starts the test binary again for each stage, in a cgroup of its
// own. There the same test runs the stage's script of testdata, with the commands of package
// nodetest. The first process prints how each stage ended and powers off, and the test outside
// reads these lines. The stages are:
//
//	bare        without modules that a node can do without
//	service     in a cgroup below others, as a service manager starts it
//	delegated   the same with a cgroup namespace, as in a container
//	swarm       several nodes, each in its own namespaces and cgroups
//	wireguard   two nodes on the kernel's WireGuard; TestWireGuard_OfTheKernelCarriesASwarm boots it
//
// TestSystemd_RestartsTheNodeAndContainersRunOn boots this machine's systemd, with a unit that
// only says what to start, and restarts the node's service while a container runs.
//
// TestDebian_KeepsASiteThroughUpgradeRebootAndPoweroff boots a whole Debian from a disk, and
// installs the package that -args -deb FILE names. It needs root, for its switch and its manager.
//
// The tests TestHandOver shut that Debian and the OS image down under a PostgreSQL that takes writes.
// They run with make test-image FULL=1.
//
// TestVsock_UnlocksALockedNode unlocks a node from the side of the hypervisor. Few machines
// that run tests have /dev/vhost-vsock, so the test itself provides QEMU's device by the
// vhost-user protocol (vhostuser_test.go). It takes 18 seconds of a processor, and runs with
// -args -vsock.
//
// The tests of the OS image (TestImage, TestISO, TestFirstProcess) run only with -vm, as make
// test-image has it: they take minutes, and need ovmf and the packages of packages.lock, of
// which Debian removes old ones. With -short they take the smaller kernel and fewer cases. Machines
// with a TPM need swtpm. With -image FILE.img.zst they use an image that exists, and the files beside it:
//
//	SKEP_BINARY=$PWD/bin/skep go test ./packaging/boottest -run 'TestImage|TestISO' -timeout 90m -v -args -vm
//
// The package needs qemu-system-x86, busybox-static, ipvsadm, iproute2, systemd and the kernel
// that packaging/scripts/kernel unpacks. It needs neither root nor KVM. A test fails if any of this is missing.
package boottest
