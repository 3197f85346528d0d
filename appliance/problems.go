package appliance

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/admin/problems"
	"skep/appliance/base"
	"skep/appliance/membership"
	"skep/appliance/upgrade"
	"skep/exec/images"
	"skep/pki/identity"
)

// machine returns the facts that `skep status` derives this node's problems from.
func (n *node) machine() problems.Machine {
	return problems.Machine{
		Name:      n.host.hostname,
		Unreached: n.network.plane.Unreached(),
		Alone:     n.alone(),
		Disk:      diskOf(n.dir.path),
		Cgroups:   noCgroups(base.CgroupRoot, unix.Statfs, cgroups.GetCgroupMounts),
		Damaged:   n.dir.damaged(),
		Earlier:   n.dir.glob(membership.EarlierPrefix + "*"),
		System:    systemProblems(machineFindings()),
		Strays:    n.volumes.Strays(),
		Lost:      slices.Concat(n.lost, n.containers.Warnings(), n.containers.LogProblems()),
		Clocks:    n.clocks.list(),
		Pulls:     n.pulls.list(),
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

// maxPulls limits the failed pulls that are remembered.
const maxPulls = 5

// pulls remembers images that could not be pulled because of the registry or the network.
// A wrong name or password is reported to the user only.
type pulls struct {
	mu     sync.Mutex
	failed map[string]problems.Pull // by the image
}

func (p *pulls) note(ref string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failed, ref)
		return
	}
	if errors.Is(err, context.Canceled) || errdefs.IsNotFound(err) || errdefs.IsInvalidArgument(err) ||
		errdefs.IsUnauthorized(err) || errdefs.IsPermissionDenied(err) {
		return
	}
	if p.failed == nil {
		p.failed = map[string]problems.Pull{}
	}
	p.failed[ref] = problems.Pull{Image: ref, Reason: err.Error(), At: time.Now()}
	if len(p.failed) > maxPulls {
		delete(p.failed, p.newest()[maxPulls].Image)
	}
}

func (p *pulls) newest() []problems.Pull {
	return slices.SortedFunc(maps.Values(p.failed), func(a, b problems.Pull) int { return b.At.Compare(a.At) })
}

func (p *pulls) list() []problems.Pull {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest()
}

// watchedImages is the image store, with failed pulls recorded.
type watchedImages struct {
	*images.Store
	pulls *pulls
}

// Pull pulls an image and records a failure.
func (w watchedImages) Pull(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error {
	err := w.PullForUse(ctx, ref, platform, auth, progress)
	w.pulls.note(ref, err)
	return err
}
