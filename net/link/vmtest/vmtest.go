// SPDX-License-Identifier: Apache-2.0

// Package vmtest boots virtual machines for tests: Debian's kernel for clouds in QEMU,
// without KVM. Most users have this kernel. It is older than that of the machine that
// runs the tests, has IPVS and all of nftables, and most of it is in modules.
//
// The package's TestMain calls [Main]. A test calls [Run], which boots the kernel with
// the same test binary as its init process. That runs the tests that match, which
// check [Inside]. [Initrd] and [Boot] are for machines with more in them.
//
// Inside, there are only the test binary, the modules and the programs that were asked
// for, all in memory. Tests are about ten times slower than outside and begin after
// two seconds. The machine's clock counts its instructions, so the load of the host
// does not cause timeouts, and waiting takes no time. The package needs
// qemu-system-x86 and what packaging/scripts/kernel unpacks, but neither root nor hardware
// virtualisation. If a smaller kernel is enough, skep/net/link/umltest is faster.
package vmtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/net/link/umltest"
	"skep/store/needs"
)

// envInside is set for the init process inside.
const (
	envInside  = "SKEP_VM_INSIDE"
	envModules = "SKEP_VM_MODULES"
)

// Machine describes a virtual machine and the tests to run in it.
type Machine struct {
	Tests   string   // the pattern of those to run, as of go test -run
	Skip    string   // the pattern of those not to run, as of go test -skip
	Modules []string // of the kernel, loaded before the tests
	// Loadable modules are there, but not loaded.
	Loadable []string
	Programs []string // of this machine
}

// Inside reports whether this process is in such a machine.
func Inside() bool { return os.Getenv(envInside) != "" }

// Main is for TestMain. Outside it calls run, and inside it runs the tests and powers
// off.
func Main(m *testing.M, run func(*testing.M)) {
	if Inside() {
		inside(m)
	}
	run(m)
}

// Run runs tests inside, and fails if one of them fails.
func Run(t *testing.T, m Machine) {
	t.Helper()
	needs.NoRace(t, "the emulated machine is too slow for it")
	needs.Long(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	k := FindKernel(t)
	i := NewInitrd(t)
	i.Dir("tmp")
	i.Copy("init", self)
	i.libraries(self)
	for _, name := range m.Programs {
		i.Program(name)
	}
	i.Modules(k, append(m.Modules, m.Loadable...)...)
	args := []string{envInside + "=1", envModules + "=" + strings.Join(m.Modules, ","), "--", "-test.v", "-test.run=" + m.Tests, "-test.timeout=" + bootTimeout.String()}
	if m.Skip != "" {
		args = append(args, "-test.skip="+m.Skip)
	}
	umltest.Judge(t, "a virtual machine", Boot(t, k, i.Finish(), args...))
}

// Modules adds kernel modules with their dependencies, and the files by which modprobe
// finds them.
func (i *Initrd) Modules(k Kernel, names ...string) {
	i.t.Helper()
	const root = "lib/modules"
	release := filepath.Base(k.modules)
	for _, list := range []string{"modules.dep", "modules.builtin", "modules.alias", "modules.softdep", "modules.devname"} {
		i.Copy(filepath.Join(root, release, list), filepath.Join(k.modules, list))
	}
	for _, file := range k.files(i.t, names...) {
		in, err := filepath.Rel(k.modules, file)
		if err != nil {
			i.t.Fatal(err)
		}
		i.Copy(filepath.Join(root, release, in), file)
	}
}
