package reexec

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"skep/exec/filetree"
)

// placeFiles writes the files to a tmpfs that only the container has, and adds read-only mounts of
// them to the specification. Each is mounted by itself, so that its directory takes further files.
func placeFiles(r *Root) error {
	if len(r.Files) == 0 {
		return nil
	}
	if err := unix.Mount("tmpfs", r.FilesDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0711"); err != nil {
		return fmt.Errorf("mount files: %w", err)
	}
	r.mountSecretsDir()
	shared := r.sharedTargets()
	var used filetree.Usage
	for i, f := range r.Files {
		for _, dir := range shared {
			if strings.HasPrefix(r.resolve(f.Target)+"/", r.resolve(dir)+"/") {
				return fmt.Errorf("place file %s: it would appear on the node, because the mount at %s is shared with the host (shared bind propagation)", f.Target, dir)
			}
		}
		at, err := f.place(filepath.Join(r.FilesDir, strconv.Itoa(i)), &used)
		if err != nil {
			return fmt.Errorf("place file %s: %w", f.Target, err)
		}
		r.Spec.Mounts = append(r.Spec.Mounts, specs.Mount{
			Destination: path.Clean(f.Target), Type: "bind", Source: at,
			Options: []string{"rbind", "rprivate", "ro", "nosuid", "nodev"},
		})
	}
	return nil
}

// secretsDir has the secrets whose targets are only names.
const secretsDir = "/run/secrets"

// mountSecretsDir keeps the mount points of secrets, and so their names, off the disk: the
// directory becomes a tmpfs with the owner and the files that the image has there.
func (r *Root) mountSecretsDir() {
	dir := r.resolve(secretsDir)
	used := slices.ContainsFunc(r.Files, func(f File) bool { return strings.HasPrefix(r.resolve(f.Target), dir+"/") })
	mounted := slices.ContainsFunc(r.Spec.Mounts, func(m specs.Mount) bool { return r.resolve(m.Destination) == dir })
	if !used || mounted {
		return
	}
	st := unix.Stat_t{Mode: 0o755}
	_ = unix.Stat(r.Spec.Root.Path+dir, &st) // most images have none
	options := []string{"nosuid", "nodev", "tmpcopyup", fmt.Sprintf("mode=%o", st.Mode&0o7777), fmt.Sprint("uid=", st.Uid), fmt.Sprint("gid=", st.Gid)}
	if r.Spec.Root.Readonly {
		options = append(options, "ro")
	}
	r.Spec.Mounts = append(r.Spec.Mounts, specs.Mount{Destination: dir, Type: "tmpfs", Source: "tmpfs", Options: options})
}

// resolve follows the image's links: /var/run is often one.
func (r *Root) resolve(target string) string {
	at, err := securejoin.SecureJoin(r.Spec.Root.Path, target)
	if err != nil {
		return target // its mount will fail, with a better error
	}
	return strings.TrimPrefix(at, r.Spec.Root.Path)
}

// sharedTargets returns the targets of the shared mounts.
func (r *Root) sharedTargets() (dirs []string) {
	for _, m := range r.Spec.Mounts {
		if m.Type == "bind" && (slices.Contains(m.Options, "shared") || slices.Contains(m.Options, "rshared")) {
			dirs = append(dirs, m.Destination)
		}
	}
	return dirs
}

// place writes a file or a tree at a path, and returns what is to be mounted.
func (f *File) place(at string, used *filetree.Usage) (source string, err error) {
	if !f.Tree {
		return at, f.write(at)
	}
	if err = os.Mkdir(at, 0o711); err != nil { //nolint:gosec // like the tmpfs that it is in
		return "", err
	}
	if isLarge := len(f.Data) > filetree.PartSize; isLarge {
		// The creator has one thread and no garbage collection, which suits all its work but this.
		const mostThreads = 4
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(min(runtime.NumCPU(), mostThreads)))
		defer debug.SetGCPercent(debug.SetGCPercent(100))
	}
	return filepath.Join(at, filetree.Top), filetree.Unpack(at, f.Data, used)
}

func (f *File) write(at string) error {
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(at, f.Data, 0o400); err != nil {
		return err
	}
	return errors.Join(os.Chown(at, f.UID, f.GID), os.Chmod(at, f.Mode.Perm()))
}

// sortMounts puts each mount before those below it. Mounts in /proc, /dev and /sys come first, so
// that a mount of the user over /dev hides the container's own.
func sortMounts(mounts []specs.Mount) []specs.Mount {
	depth := func(m specs.Mount) int {
		for _, dir := range []string{"/proc", "/dev", "/sys"} {
			if m.Destination == dir || strings.HasPrefix(m.Destination, dir+"/") {
				return 0
			}
		}
		return strings.Count(m.Destination, "/")
	}
	slices.SortStableFunc(mounts, func(a, b specs.Mount) int { return cmp.Compare(depth(a), depth(b)) })
	i := slices.IndexFunc(mounts, func(m specs.Mount) bool {
		return m.Destination == "/etc" && m.Type == "bind" && slices.Contains(m.Options, "ro")
	})
	if i < 0 {
		return mounts
	}
	// A read-only /etc without hosts, hostname or resolv.conf has no mount points for them.
	etc := mounts[i].Source
	return slices.DeleteFunc(mounts, func(m specs.Mount) bool {
		name, below := strings.CutPrefix(m.Destination, "/etc/")
		_, err := os.Lstat(filepath.Join(etc, name))
		return below && slices.Contains([]string{"hosts", "hostname", "resolv.conf"}, name) && err != nil
	})
}
