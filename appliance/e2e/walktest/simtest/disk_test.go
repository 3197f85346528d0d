package simtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func (w *world) SaveDisk(name string) {
	m := w.machines[name]
	synctest.Wait() // nothing writes until this goroutine waits again
	must(w.t, os.RemoveAll(m.disk+".image"))
	copyTree(w.t, m.disk, m.disk+".image")
	m.imaged = m.member.clone(w.t)
}

func (w *world) RestoreDisk(name string) {
	m := w.machines[name]
	w.ReplaceDisk(name)
	copyTree(w.t, m.disk+".image", m.disk)
	w.locked(func() { m.member = m.imaged.clone(w.t) })
}

func (w *world) ReplaceDisk(name string) {
	m := w.machines[name]
	entries, err := os.ReadDir(m.disk)
	must(w.t, err)
	for _, e := range entries {
		must(w.t, os.RemoveAll(filepath.Join(m.disk, e.Name())))
	}
	w.locked(func() {
		m.member = member{}
		clear(m.containers)
	})
}

// copyTree copies directories and files, with their modes, times and extended attributes.
func copyTree(t *testing.T, from, to string) {
	t.Helper()
	var paths []string
	must(t, filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		path = strings.TrimPrefix(path, from)
		paths = append(paths, path)
		if d.IsDir() {
			return os.MkdirAll(to+path, 0o700)
		}
		data, err := os.ReadFile(from + path)
		if err != nil {
			return err
		}
		return os.WriteFile(to+path, data, 0o600)
	}))
	for _, path := range slices.Backward(paths) {
		info, err := os.Stat(from + path)
		must(t, err)
		copyAttributes(t, from+path, to+path)
		must(t, os.Chmod(to+path, info.Mode()))
		must(t, os.Chtimes(to+path, info.ModTime(), info.ModTime()))
	}
}

func copyAttributes(t *testing.T, from, to string) {
	t.Helper()
	buffer := make([]byte, 4096)
	n, err := unix.Listxattr(from, buffer)
	must(t, err)
	for name := range strings.FieldsFuncSeq(string(buffer[:n]), func(r rune) bool { return r == 0 }) {
		n, err = unix.Getxattr(from, name, buffer)
		must(t, err)
		must(t, unix.Setxattr(to, name, buffer[:n], 0))
	}
}

// BreakDisk puts a read-only mount over the volumes, and ends the tasks, whose writes would fail.
func (w *world) BreakDisk(name string, broken bool) {
	m, dir := w.machines[name], w.Volumes(name)
	if m.broken == broken {
		return
	}
	m.broken = broken
	synctest.Wait()
	if !broken {
		must(w.t, unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND, "")) // for the directories that are open
		must(w.t, unix.Unmount(dir, unix.MNT_DETACH))
		return
	}
	must(w.t, unix.Mount(dir, dir, "", unix.MS_BIND, ""))
	must(w.t, unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	for _, c := range m.all() {
		if c.isWriter() {
			c.stop(1)
		}
	}
}
