package builder

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/moby/api/types/mount"

	"skep/exec/rootfs"
)

// checkMounts refuses the mounts of RUN that are not supported.
func (s *stage) checkMounts(ctx context.Context, mounts []*instructions.Mount) (err error) {
	for _, m := range mounts {
		if option := pointlessOption(m); option != "" {
			s.warn("RUN --mount=type=%s: %s has no effect", m.Type, option)
		}
		switch {
		case m.Type == instructions.MountTypeSSH && m.Required:
			err = needsBuildKit("RUN --mount=type=ssh,required")
		case m.Type == instructions.MountTypeSSH && s.req.Session != nil && s.req.Session.Client.HasAgent(ctx, cmp.Or(m.CacheID, "default")):
			err = needsBuildKit("--ssh")
		case m.Type == instructions.MountTypeSSH:
			s.warn("RUN --mount=type=ssh: the node's builder does not support SSH agent forwarding")
		case m.Type == instructions.MountTypeSecret:
		case s.absolute(m.Target) == "/":
			err = invalid("RUN --mount needs a target other than /: specify a target, or set WORKDIR")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runLine returns the line of a RUN, which has the fingerprints of its mounted files between before and after.
func (s *stage) runLine(ctx context.Context, mounts []*instructions.Mount, before, after string) (string, error) {
	mounts = slices.DeleteFunc(slices.Clone(mounts), func(m *instructions.Mount) bool { return !mountsFiles(m) })
	isOfContext := func(m *instructions.Mount) bool { return m.From == "" }
	return s.lineFor(slices.ContainsFunc(mounts, isOfContext), func(asChecked umaskChange) (string, error) {
		var sums strings.Builder
		for _, m := range mounts {
			err := s.withBound(ctx, m, func(src source) error {
				if isOfContext(m) {
					src = asChecked.apply(src)
				}
				sum, err := fingerprint(src)
				sums.WriteString(sum)
				return err
			})
			if err != nil {
				return "", err
			}
		}
		return before + sums.String() + after, nil
	})
}

// pointlessOption returns an option that the parser accepts and that means nothing for the mount's type, or "".
func pointlessOption(m *instructions.Mount) string {
	isTmpfs, isSecret := m.Type == instructions.MountTypeTmpfs, m.Type == instructions.MountTypeSecret
	switch {
	case m.Env != nil && !isSecret:
		return "env"
	case m.CacheID != "" && (isTmpfs || m.Type == instructions.MountTypeBind):
		return "id"
	case isTmpfs && cmp.Or(m.From, m.Source) != "":
		return "a source"
	case isSecret && !m.ReadOnly:
		return "rw"
	case m.From != "" && cmp.Or(m.UID, m.GID, m.Mode) != nil:
		return "an owner or mode together with 'from'"
	}
	return ""
}

func mountsFiles(m *instructions.Mount) bool {
	return m.Type == instructions.MountTypeBind || m.Type == instructions.MountTypeCache && m.From != ""
}

// withBound calls f with the source of a bind mount, or the files that a cache mount begins with.
func (s *stage) withBound(ctx context.Context, m *instructions.Mount, f func(source) error) error {
	return s.withFiles(ctx, m.From, []string{m.Source}, func(root *rootfs.Root) error {
		found, err := findSources(ctx, root, m.Source, nil)
		if err != nil {
			return notFoundIn(m.From, err)
		}
		if len(found) != 1 {
			return invalid("RUN --mount: source=%s must be one file or directory", m.Source)
		}
		return f(found[0])
	})
}

// makeMounts returns the mounts of a container, with that of a script unless it is empty.
// release is called when the container has ended.
func (s *stage) makeMounts(ctx context.Context, mounts []*instructions.Mount, script string) (made []mount.Mount, release func(), err error) {
	var caches []cacheMount
	var places []int // of caches in made
	for _, m := range mounts {
		next := mount.Mount{Type: mount.TypeBind, Target: s.absolute(m.Target), ReadOnly: m.ReadOnly}
		switch m.Type {
		case instructions.MountTypeSecret, instructions.MountTypeSSH:
			continue
		case instructions.MountTypeTmpfs:
			next.Type, next.TmpfsOptions = mount.TypeTmpfs, &mount.TmpfsOptions{SizeBytes: m.SizeLimit, Options: [][]string{{"exec"}}}
		case instructions.MountTypeCache:
			var c cacheMount
			c, err = s.cacheMount(ctx, m)
			caches, places = append(caches, c), append(places, len(made))
		default:
			err = s.withBound(ctx, m, func(src source) (err error) {
				next.Source, err = s.copyForMount(src)
				return err
			})
		}
		if err != nil {
			return nil, nil, err
		}
		made = append(made, next)
	}
	if script != "" {
		next := mount.Mount{Type: mount.TypeBind, Target: scriptPath, ReadOnly: true}
		if next.Source, err = s.copyForMount(textSource("script", script, 0o755)); err != nil {
			return nil, nil, err
		}
		made = append(made, next)
	}
	dirs, release, err := s.cache.lockMounts(ctx, caches)
	s.noteLargeMounts(dirs)
	for i, dir := range dirs {
		made[places[i]].Source = dir
	}
	return made, release, err
}

// cacheMount describes a mount of the type cache. One with from begins as a copy of those files,
// and anew when they change.
func (s *stage) cacheMount(ctx context.Context, m *instructions.Mount) (cacheMount, error) {
	c := cacheMount{id: cmp.Or(m.CacheID, s.absolute(m.Target)), uid: valueOr(m.UID, 0), gid: valueOr(m.GID, 0), mode: valueOr(m.Mode, 0o755)}
	c.sharing = m.CacheSharing
	// Steps run in parallel, and apt fails instead of waiting if another step has its lock.
	target := s.absolute(m.Target) + "/"
	if isOfApt := strings.HasPrefix(target, "/var/cache/apt/") || strings.HasPrefix(target, "/var/lib/apt/"); isOfApt && c.isShared() {
		c.sharing = instructions.MountSharingLocked
	}
	if s.noCache {
		c.step.build = s.period
	}
	if m.Source != "" {
		c.id += " " + m.Source
	}
	if m.From == "" {
		return c, nil
	}
	c.seed = func() (dir string, err error) {
		err = s.withBound(ctx, m, func(src source) (err error) {
			dir, err = s.copyForMount(src)
			return err
		})
		return dir, err
	}
	err := s.withBound(ctx, m, func(src source) error {
		sum, err := fingerprint(src)
		c.id += sum
		return err
	})
	return c, err
}

// copyForMount returns the path of a copy, so that a container changes neither the context nor
// a layer. The path is no link, because no source is one.
func (j *job) copyForMount(src source) (string, error) {
	dir, root, err := j.newRoot()
	if err != nil {
		return "", err
	}
	defer root.Close()
	return filepath.Join(dir, "mount"), place(root, src, "/mount", false, j.writing(rootfs.WriteOptions{Top: true}))
}

func valueOr(value *uint64, missing int) int {
	if value == nil {
		return missing
	}
	return int(*value)
}
