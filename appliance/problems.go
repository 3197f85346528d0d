package appliance

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/appliance/upgrade"
	"skep/exec/syspaths"
	"skep/pki/identity"
)

// machine returns the facts that `skep status` derives this node's problems from.
func (n *node) machine() problems.Machine {
	return problems.Machine{
		Name:      n.host.hostname,
		Unreached: n.network.plane.Unreached(),
		Alone:     n.alone(),
		Disk:      diskOf(n.dir.path),
		Cgroups:   noCgroups(syspaths.CgroupRoot, unix.Statfs, cgroups.GetCgroupMounts),
		Damaged:   n.dir.damaged(),
		Earlier:   n.dir.glob(membership.EarlierPrefix + "*"),
		System:    append(n.fileProblems(), systemProblems(machineFindings())...),
		Strays:    n.volumes.Strays(),
		Lost:      slices.Concat(n.lost, n.containers.Warnings(), n.containers.LogProblems()),
		Clocks:    n.clocks.list(),
		Pulls:     n.pulls.list(time.Now(), n.images.Complete),
		OldImages: n.oldImages.Failure(),
		Gossip:    n.gossip.Failure(),
		DataPort:  n.network.plane.TakenPort(),
		Address:   n.lackedAddress(),

		SlowWrite:   n.membership.SlowDisk(),
		Certificate: certificateOf(n.keys.State()),
	}
}

// lackedAddress returns nil if the machine has the address that the node advertises.
func (n *node) lackedAddress() *problems.Address {
	a, lacked := n.membership.LackedAddress()
	if !lacked {
		return nil
	}
	p := &problems.Address{Advertised: a.Advertised, Instead: a.Instead, Had: a.Had, InFile: a.InFile}
	if !upgrade.OnImage() { // there the node reads a copy
		path, _ := os.ReadFile(n.dir.join("run", startedName))
		p.File = string(path)
	}
	return p
}

// certificateOf returns the node's certificate, valid or expired; nil if it has none.
func certificateOf(s identity.State) *x509.Certificate {
	cert, _, err := s.TLS()
	if err != nil {
		return nil
	}
	return cert.Leaf
}

// diskOf returns the size and free space of the file system that holds path, or nothing
// if it cannot be read.
func diskOf(path string) problems.Disk {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return problems.Disk{}
	}
	block := uint64(fs.Bsize)
	return problems.Disk{
		Path: path,
		Free: fs.Bavail * block, Size: fs.Blocks * block,
		FreeFiles: fs.Ffree, Files: fs.Files,
	}
}

// noCgroups returns why no container can run here, or "". stat reads the file system
// mounted on root, and v1 returns the mounts of cgroup version 1.
func noCgroups(root string, stat func(string, *unix.Statfs_t) error, v1 func(bool) ([]cgroups.Mount, error)) string {
	var fs unix.Statfs_t
	if err := stat(root, &fs); err != nil {
		return fmt.Sprintf("%s: %v", root, err)
	}
	if fs.Type == unix.CGROUP2_SUPER_MAGIC {
		if fs.Flags&unix.ST_RDONLY != 0 {
			return root + " is mounted read-only"
		}
		return ""
	}
	if mounts, err := v1(false); err != nil || len(mounts) == 0 {
		return "no control groups are mounted on " + root
	}
	return ""
}

// damaged returns the files and directories that were renamed because they were damaged.
// The containers' engine reports those of containers. A volume may have any name.
func (d *dataDir) damaged() (found []string) {
	for _, pattern := range []string{"*.damaged*", "images/*.damaged*", "network/*.damaged*", "volumes/*/*.damaged*"} {
		for _, p := range d.glob(pattern) {
			if filepath.Base(p) != "containers.damaged" {
				found = append(found, p)
			}
		}
	}
	return found
}

// glob returns the paths in the directory that match a pattern.
func (d *dataDir) glob(pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(strings.NewReplacer("*", `\*`, "?", `\?`, "[", `\[`, `\`, `\\`).Replace(d.path), pattern))
	return paths
}
