package nodetest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/cgroups"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// machine is the machine of a node of a [Swarm] while its power is on. It has its own
// network, mount, pid, uts, ipc and cgroup namespaces and a subtree of every cgroup
// hierarchy. The first process of the pid namespace keeps all of it alive. That process ends
// when its stdin is closed, and so also when the test crashes.
type machine struct {
	init   *exec.Cmd
	power  io.Closer // stdin of init: closing it switches the machine off
	pidfd  int
	ns     netns.NsHandle
	groups []cgroup
	// procs is the file cgroup.procs of the machine's cgroup if there is only the hierarchy of
	// version 2. It is opened outside of the machine's cgroup namespace: a process may not
	// move itself into the cgroup from inside.
	procs *os.File
}

// namespaces are the kinds of namespaces that each machine has.
const namespaces = unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWCGROUP

// The script of the first process. It enters its cgroups ($3 and further, up to --) before it
// creates the cgroup namespace, because that shows only what is below them. It unmounts the
// mounts of other nodes, of which the mount namespace has copies; $2 is its own disk. In the second part $1 is
// the hostname. The hierarchies follow, each as a directory and the options to mount it with.
// The directory - is a hierarchy of version 2 alone. There a cgroup below the root gets the
// process, because a cgroup whose children have controllers can have no processes.
const (
	bootMachine = `
mount --make-rprivate /
while read -r _ at _; do case $at in "$2") ;; "$1"/skep-*) umount -l "$at" || :; esac; done </proc/self/mounts 2>/dev/null
shift 2
while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done
shift
exec unshare -C /bin/sh -ec "$@"`
	bootSecond = `
mount -t proc proc /proc
mount -t sysfs sysfs /sys
echo "$1" >/proc/sys/kernel/hostname
shift
[ "$1" = - ] || mount -t tmpfs cgroup /sys/fs/cgroup
while [ $# -gt 0 ]; do
	case $1,$2 in
	-,*) mount -t cgroup2 cgroup2 /sys/fs/cgroup; mkdir /sys/fs/cgroup/rig; echo 0 >/sys/fs/cgroup/rig/cgroup.procs ;;
	*,-) mkdir "/sys/fs/cgroup/$1"; mount -t cgroup2 cgroup2 "/sys/fs/cgroup/$1" ;;
	*) mkdir "/sys/fs/cgroup/$1"; mount -t cgroup -o "$2" cgroup "/sys/fs/cgroup/$1" ;;
	esac
	shift 2
done
mount -t tmpfs tmpfs /run
mkdir /run/netns
echo up
exec 3<&0
cat <&3 >/dev/null &
wait $! # takes the exit status of every orphan meanwhile
`
)

// powerOn creates a machine with a hostname. id is part of the names of its cgroups, and
// disk is where it keeps a mount of the test. Its memory is limited unless that is 0.
func powerOn(hostname, id, disk string, memory int64) (*machine, error) {
	groups, err := makeCgroups("skeptest-"+id, memory > 0)
	m := &machine{groups: groups, pidfd: -1, ns: netns.None()}
	if err == nil && memory > 0 {
		err = m.limitMemory(memory)
	}
	if err == nil {
		err = m.boot(hostname, disk)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("power on %s: %w", hostname, err), m.powerOff())
	}
	return m, nil
}

// group returns the machine's cgroup that has a controller of version 1, or else its only one.
func (m *machine) group(controller string) cgroup {
	return m.groups[slices.IndexFunc(m.groups, func(g cgroup) bool { return g.name == controller || g.name == "-" })]
}

func (m *machine) limitMemory(bytes int64) error {
	g, file := m.group("memory"), "memory.limit_in_bytes"
	if g.name == "-" {
		file = "memory.max"
	}
	return os.WriteFile(filepath.Join(g.dir, file), fmt.Append(nil, bytes), 0)
}

func (m *machine) boot(hostname, disk string) error {
	args := []string{"-ec", bootMachine, "sh", strings.TrimRight(os.TempDir(), "/"), disk}
	for _, g := range m.groups {
		args = append(args, g.dir)
	}
	args = append(args, "--", bootSecond, "sh", hostname)
	for _, g := range m.groups {
		args = append(args, g.name, g.options)
	}
	init := exec.Command("/bin/sh", args...)
	// The script creates the cgroup namespace after it has entered the cgroups.
	init.SysProcAttr = &unix.SysProcAttr{Cloneflags: namespaces &^ unix.CLONE_NEWCGROUP}
	var errs strings.Builder
	init.Stderr = &errs
	power, err := init.StdinPipe()
	if err != nil {
		return err
	}
	out, err := init.StdoutPipe()
	if err != nil {
		return err
	}
	if err = init.Start(); err != nil {
		return err
	}
	m.init, m.power = init, power
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "up\n" {
		return errors.Join(m.powerOff(), errors.New(errs.String()))
	}
	if m.pidfd, err = unix.PidfdOpen(init.Process.Pid, 0); err != nil {
		return err
	}
	for _, g := range m.groups {
		if g.name == "-" {
			if m.procs, err = os.OpenFile(filepath.Join(g.dir, "rig", "cgroup.procs"), os.O_WRONLY, 0); err != nil {
				return err
			}
		}
	}
	m.ns, err = netns.GetFromPid(init.Process.Pid)
	return err
}

// enter moves the calling thread, which must be locked, into the namespaces of the machine.
// A process that the thread starts is in them, too, but not in the machine's cgroups.
func (m *machine) enter() error {
	// A thread that shares its working directory may not change its mounts.
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	// Setns also moves the thread to the root of the mount namespace. If the tests run in a
	// chroot, that is not the machine's root directory.
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", m.init.Process.Pid))
	if err != nil {
		return err
	}
	defer root.Close()
	if err := unix.Setns(m.pidfd, namespaces); err != nil {
		return err
	}
	if err := unix.Fchdir(int(root.Fd())); err != nil {
		return err
	}
	return unix.Chroot(".")
}

// command returns a command that enters the machine's cgroups and then executes a program.
func (m *machine) command(program string, args ...string) *exec.Cmd {
	if m.procs != nil {
		cmd := exec.Command("/bin/sh", append([]string{"-ec", `echo 0 >&3; exec 3>&-; exec "$@"`, "sh", program}, args...)...)
		cmd.ExtraFiles = []*os.File{m.procs}
		return cmd
	}
	line := []string{"-ec", `while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done; shift; exec "$@"`, "sh"}
	for _, g := range m.groups {
		line = append(line, "/sys/fs/cgroup/"+g.name)
	}
	return exec.Command("/bin/sh", append(append(line, "--", program), args...)...)
}

// mounts returns the mounts in the machine.
func (m *machine) mounts(filter mountinfo.FilterFunc) ([]*mountinfo.Info, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/mountinfo", m.init.Process.Pid))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return mountinfo.GetMountsFromReader(f, filter)
}

// powerOff kills every process of the machine. The namespaces end with them.
func (m *machine) powerOff() error {
	var errs []error
	if m.init != nil {
		_ = m.init.Process.Kill()
		_ = m.power.Close()
		m.awaitEnd()
		m.init = nil
	}
	if m.pidfd >= 0 {
		_ = unix.Close(m.pidfd)
		m.pidfd = -1
	}
	if m.procs != nil {
		_ = m.procs.Close()
		m.procs = nil
	}
	if m.ns.IsOpen() {
		_ = m.ns.Close()
	}
	for _, g := range m.groups {
		errs = append(errs, g.remove())
	}
	return errors.Join(errs...)
}

// awaitEnd waits for a machine that was killed. With cgroup v1 a frozen process does not end, and a
// node freezes containers by itself, up to its last instant. So all cgroups are thawed until the end.
func (m *machine) awaitEnd() {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = m.init.Wait()
	}()
	for {
		for _, g := range m.groups {
			g.thawAll()
		}
		select {
		case <-ended:
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// thawAll thaws a cgroup of version 1's freezer, and all below it.
func (g cgroup) thawAll() {
	if g.name != "freezer" {
		return
	}
	_ = filepath.WalkDir(g.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "freezer.state" {
			_ = os.WriteFile(path, []byte("THAWED"), 0) // the cgroup may have been removed
		}
		return nil
	})
}

// freeze freezes or thaws every process of the machine.
func (m *machine) freeze(on bool) error {
	for _, g := range m.groups {
		switch g.name {
		case "freezer":
			state := "THAWED"
			if on {
				state = "FROZEN"
			}
			return g.settle("freezer.state", state, state)
		case "-":
			if on {
				return g.settle("cgroup.freeze", "1", "frozen 1")
			}
			return g.settle("cgroup.freeze", "0", "frozen 0")
		}
	}
	return errors.New("there is no freezer")
}

// cgroup is a machine's subtree of one hierarchy.
type cgroup struct {
	dir string
	// name is the directory that the hierarchy is mounted on, - if it is the only
	// one; options are what it is mounted with, - for version 2.
	name, options string
}

// makeCgroups creates a cgroup in every hierarchy. With nestMemory, that of version 1's memory
// controller is below the test's own, whose limit then holds too.
func makeCgroups(name string, nestMemory bool) ([]cgroup, error) {
	infos, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return i.FSType != "cgroup" && i.FSType != "cgroup2", false
	})
	if err != nil {
		return nil, err
	}
	var groups []cgroup
	for _, i := range infos {
		// A host with cgroup v2 may have other hierarchies that nodes ignore, such as a VPN's net_cls.
		if cgroups.IsCgroup2UnifiedMode() && i.Mountpoint != "/sys/fs/cgroup" {
			continue
		}
		g := cgroup{dir: filepath.Join(i.Mountpoint, name), name: filepath.Base(i.Mountpoint), options: "-"}
		if i.FSType == "cgroup" {
			g.options = v1Options(i.VFSOptions)
		}
		if g.name == "memory" && nestMemory {
			own, err := cgroups.GetOwnCgroup(g.name)
			if err != nil {
				return groups, err
			}
			g.dir = filepath.Join(i.Mountpoint, strings.TrimPrefix(own, i.Root), name)
		}
		if i.Mountpoint == "/sys/fs/cgroup" {
			g.name = "-"
			// Not every kernel has all of them.
			for _, c := range []string{"cpu", "cpuset", "memory", "pids", "io"} {
				_ = os.WriteFile(filepath.Join(i.Mountpoint, "cgroup.subtree_control"), []byte("+"+c), 0)
			}
		}
		if err := os.MkdirAll(g.dir, 0o755); err != nil {
			return groups, err
		}
		groups = append(groups, g)
		// The kernel lets no process enter a cgroup without them.
		for _, f := range []string{"cpuset.cpus", "cpuset.mems"} {
			if text, err := os.ReadFile(filepath.Join(i.Mountpoint, f)); err == nil && g.options != "-" {
				if err := os.WriteFile(filepath.Join(g.dir, f), text, 0); err != nil {
					return groups, err
				}
			}
		}
	}
	return groups, nil
}

// v1Options returns the mount options that select a hierarchy of version 1.
func v1Options(vfs string) string {
	options := strings.Split(vfs, ",")
	options = slices.DeleteFunc(options, func(o string) bool {
		return slices.Contains([]string{"rw", "ro", "xattr", "noprefix", "clone_children"}, o) || strings.HasPrefix(o, "release_agent=")
	})
	if strings.HasPrefix(options[0], "name=") {
		options = append([]string{"none"}, options...)
	}
	return strings.Join(options, ",")
}

// settle writes to a file of the cgroup and waits until the kernel reports the wanted state.
func (g cgroup) settle(file, value, want string) error {
	read := file
	if g.name == "-" {
		read = "cgroup.events"
	}
	for try, end := 1, time.Now().Add(ready); ; time.Sleep(time.Millisecond) {
		written := value
		// With cgroup v1, a process that waits for a frozen one cannot freeze until that has run again.
		if try++; value == "FROZEN" && try%200 == 0 {
			written = "THAWED"
		}
		if err := os.WriteFile(filepath.Join(g.dir, file), []byte(written), 0); err != nil {
			return err
		}
		text, err := os.ReadFile(filepath.Join(g.dir, read))
		if err != nil || strings.Contains(string(text), want) {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s stays %s", g.dir, text)
		}
	}
}

// remove removes the subtree. It must have no processes.
func (g cgroup) remove() error {
	var dirs []string
	err := filepath.WalkDir(g.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, removeCgroup(dir))
	}
	return err
}

// removeCgroup removes a cgroup. It waits until the kernel has removed the ended processes
// from it.
func removeCgroup(dir string) error {
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(time.Millisecond) {
		err := unix.Rmdir(dir)
		if !errors.Is(err, unix.EBUSY) || time.Now().After(end) {
			return err
		}
	}
}
