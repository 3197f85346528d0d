package reexec

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// secretsDir is mounted as one directory, so that it can be listed. Files at other paths are
// mounted one by one.
const secretsDir = "/run/secrets"

// placeFiles writes the files to a tmpfs that only the container has, and adds read-only mounts of
// them to the specification.
func placeFiles(r *Root) error {
	if len(r.Files) == 0 {
		return nil
	}
	if err := unix.Mount("tmpfs", r.FilesDir, "tmpfs", unix.MS_NOEXEC|unix.MS_NOSUID|unix.MS_NODEV, "mode=0711"); err != nil {
		return fmt.Errorf("mount files: %w", err)
	}
	s := secrets{root: r.Spec.Root.Path, dir: filepath.Join(r.FilesDir, "secrets")}
	// If the user mounts something at secretsDir, the files are mounted in it one by one.
	whole := !slices.ContainsFunc(r.Spec.Mounts, func(m specs.Mount) bool { return s.resolve(m.Destination) == secretsDir })
	used := false
	for i, f := range r.Files {
		if dir := s.sharedAbove(f.Target, r.Spec.Mounts); dir != "" {
			return fmt.Errorf("place file %s: it would appear on the node, because the mount at %s is shared", f.Target, dir)
		}
		at := s.path(f.Target)
		if at == "" || !whole {
			at = filepath.Join(r.FilesDir, strconv.Itoa(i))
			r.Spec.Mounts = append(r.Spec.Mounts, readOnly(at, path.Clean(f.Target)))
		} else {
			used = true
		}
		if err := f.write(at); err != nil {
			return fmt.Errorf("place file %s: %w", f.Target, err)
		}
	}
	if !used {
		return nil
	}
	if err := s.mountPoints(r.Spec.Mounts); err != nil {
		return fmt.Errorf("place files: %w", err)
	}
	r.Spec.Mounts = append(r.Spec.Mounts, readOnly(s.dir, secretsDir))
	return nil
}

// secrets is the directory that is mounted as secretsDir.
type secrets struct{ root, dir string }

// resolve follows the image's links: /var/run is often one.
func (s *secrets) resolve(target string) string {
	at, err := securejoin.SecureJoin(s.root, target)
	if err != nil {
		return target // its mount will fail, with a better error
	}
	return strings.TrimPrefix(at, s.root)
}

// sharedAbove returns the target of a shared mount that has target below it, if there is one.
func (s *secrets) sharedAbove(target string, mounts []specs.Mount) string {
	for _, m := range mounts {
		shared := m.Type == "bind" && (slices.Contains(m.Options, "shared") || slices.Contains(m.Options, "rshared"))
		if shared && strings.HasPrefix(s.resolve(target)+"/", s.resolve(m.Destination)+"/") {
			return m.Destination
		}
	}
	return ""
}

// path returns the path of a target in the directory, empty if it is not below secretsDir.
func (s *secrets) path(target string) string {
	name, below := strings.CutPrefix(s.resolve(target), secretsDir+"/")
	if !below {
		return ""
	}
	return filepath.Join(s.dir, name)
}

// mountPoints makes the mount points of other mounts in the directory: the container's init
// cannot, because it has the directory read-only.
func (s *secrets) mountPoints(mounts []specs.Mount) error {
	for _, m := range mounts {
		at := s.path(m.Destination)
		if at == "" {
			continue
		}
		st, err := os.Stat(m.Source)
		if m.Type == "bind" && err == nil && !st.IsDir() {
			err = (&File{Mode: 0o444}).write(at)
		} else {
			err = os.MkdirAll(at, 0o755)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func readOnly(source, target string) specs.Mount {
	return specs.Mount{
		Destination: target, Type: "bind", Source: source,
		Options: []string{"rbind", "rprivate", "ro", "nosuid", "nodev", "noexec"},
	}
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
