package nextboot

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/config"
	"skep/admin/osimage"
	"skep/admin/problems"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/initctl"
	"skep/appliance/status"
	"skep/store/errkind"
	"skep/store/object"
)

// Checker looks at a node's machine. It works while the node is locked.
type Checker struct {
	// Started is the node file with which the process has started, and Stored returns the one on the disk.
	Started *config.Config
	Stored  func() *config.Config
	// Image returns the findings of the OS image's first process. It is nil on other systems.
	Image func() initctl.Findings
	// IsUnit is set if systemd has started the node.
	IsUnit bool
	Disks  *status.Expected
	Levels *Levels
	Node   func() Node

	// A disk that hangs must not hold up the reboot that may cure it.
	last status.LastKnown[facts]
}

// Node is what only the running node knows.
type Node struct {
	// Locks is set if its keystore needs the swarm's unlock key.
	Locks bool
	// AdmitsUsers is set if the swarm has opened a port for its users.
	AdmitsUsers bool
	HasVolumes  bool
	// SwarmLevel is 0 unless the node is a manager.
	SwarmLevel object.Format
}

// Problems returns what would go wrong at the next boot.
func (c *Checker) Problems() (all []problems.Problem) {
	for _, o := range obstacles(c.now()) {
		all = append(all, problems.New(problems.NextBootFails, "", o.why).WithPart(o.why).WithHint(o.hint))
	}
	return all
}

// CheckReboot refuses a reboot from which the machine would not come back.
func (c *Checker) CheckReboot() error { return refusal(obstacles(c.now())) }

// CheckSystem is [Checker.CheckReboot] for a start of the system that has this initramfs.
func (c *Checker) CheckSystem(initramfs io.Reader) error {
	f := c.now()
	if isManager := f.swarmLevel > 0; isManager {
		// A system that cannot be read does not boot either, and the machine then returns to this one by itself.
		if level, err := osimage.LevelOf(initramfs, uint(f.swarmLevel)); err == nil {
			f.systemLevel = object.Format(level)
		}
	}
	return refusal(obstacles(f))
}

// CheckFile refuses a node file that adds an obstacle. Those that exist already must not stand in the way of a repair.
func (c *Checker) CheckFile(file *config.Config) error {
	known := obstacles(c.now())
	added := slices.DeleteFunc(obstacles(c.look(file)), func(o obstacle) bool { return slices.Contains(known, o) })
	for i := range added {
		added[i].hint = "" // the way out is not to send this file
	}
	return refusal(added)
}

func refusal(all []obstacle) error {
	if len(all) == 0 {
		return nil
	}
	lines := []string{"this machine would not return to its swarm with its data after a reboot:"}
	for _, o := range all {
		lines = append(lines, "  "+o.why)
		if o.hint != "" {
			lines = append(lines, "    -> "+o.hint)
		}
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "%s\nNothing was changed. To go ahead anyway, add --force", strings.Join(lines, "\n"))
}

func (c *Checker) now() facts {
	f := c.last.Get(func() facts { return c.look(c.Stored()) })
	if f.file == nil { // the first look hangs
		f = facts{file: c.Started, dataDir: c.Started.DataDir}
	}
	return f
}

func (c *Checker) look(file *config.Config) facts {
	n := c.Node()
	f := facts{file: file, dataDir: c.Started.DataDir, swarmLevel: n.SwarmLevel, systemLevel: max(object.CurrentFormat, n.SwarmLevel)}
	keyFiles := []string{"keystore", "kek"}
	if n.Locks || exists(filepath.Join(f.dataDir, "locked")) { // the node may be locking just now
		keyFiles = keyFiles[:1]
	}
	for _, name := range keyFiles {
		if path := filepath.Join(f.dataDir, name); !exists(path) {
			f.lostKeys = append(f.lostKeys, path)
		}
	}
	f.disksUnsaved = c.Disks.Unsaved() != nil
	if c.IsUnit {
		system := systemd{root: "/"}
		f.unlisted = system.unlisted(c.Disks.Devices())
		f.blocking = system.blocking()
		f.disabledUnit = system.disabledUnit()
	}
	if c.Image == nil {
		return f
	}
	image := c.Image()
	f.disks = c.disksIn(file, image)
	f.volumesInMemory = image.Disk == "" && n.HasVolumes
	// The swarm's users are stored on the data partition, so they cannot bring its key.
	diskNeedsKey := image.Encryption != "" && image.Encryption != config.ByTPM
	unlocksItself := image.Encryption == config.ByTPM && file.Unlock == config.ByTPM
	hasVsock := exists("/dev/vsock") && slices.Equal(file.Admin.Listen, config.Default().Admin.Listen)
	f.needsKey = diskNeedsKey || n.Locks && !unlocksItself
	f.hasOtherWayIn = hasVsock || n.AdmitsUsers && !diskNeedsKey && !file.Admin.LocalExecOnly
	return f
}

// disksIn returns the disks that the machine has mounted at its boot and that have files, each with its place in file.
func (c *Checker) disksIn(file *config.Config, image initctl.Findings) (all []disk) {
	for _, entry := range image.Disks {
		if slices.Contains(file.Disks, entry) || !status.HasFiles(entry.MountPoint()) {
			continue
		}
		d := disk{entry: entry, hasVolumes: entry.Mount == filepath.Join(c.Started.DataDir, "volumes")}
		devices := blockdev.List() // this wakes every disk, so it is left until an entry has changed
		mounted, err := blockdev.ToMount(devices, entry, image.Disk)
		for _, other := range file.Disks {
			if named, otherErr := blockdev.ToMount(devices, other, image.Disk); err == nil && otherErr == nil && named.Name == mounted.Name {
				d.next = other.Mount
			}
		}
		all = append(all, d)
	}
	return all
}

// exists is false only if the file is known to be missing.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !os.IsNotExist(err)
}
