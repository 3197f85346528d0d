package osimage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

const (
	// LogDir is where the logs are.
	LogDir = "/var/lib/skep-os"

	nodeFile, crashDir = "node.log", "crash"
	// fileSize is the size in bytes at which the node's log is renamed and a new one
	// begins. One old log is kept.
	fileSize = 1 << 20
	// keptReports is how many reports of crashes are kept.
	keptReports = 50
)

// AddLog adds a line of the node's output. It closes the file each time, because an open file
// would keep the disk from being unmounted.
func AddLog(dir, line string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, nodeFile)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	fi, statErr := f.Stat()
	if err = errors.Join(err, statErr, f.Close()); err != nil || fi.Size() < fileSize {
		return err
	}
	return os.Rename(path, path+".1")
}

// KeepLog writes a report of a crash, and removes old reports beyond [keptReports].
func KeepLog(dir, name string, data []byte) error {
	dir = filepath.Join(dir, crashDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, time.Now().UTC().Format("20060102T150405.000")+"-"+name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries[:max(0, len(entries)-keptReports)] {
		_ = os.Remove(filepath.Join(dir, e.Name()))
	}
	return nil
}

// LogKinds returns the kinds of logs.
func LogKinds() []string { return []string{"node", "kernel", "crashes"} }

// CopyLog writes a log of the machine to w. The kind is one of [LogKinds].
func CopyLog(w io.Writer, dir, kind string) error {
	switch kind {
	case "node":
		return errors.Join(copyFile(w, filepath.Join(dir, nodeFile+".1")), copyFile(w, filepath.Join(dir, nodeFile)))
	case "kernel":
		return copyKernel(w)
	case "crashes":
		return copyCrashes(w, filepath.Join(dir, crashDir))
	}
	return fmt.Errorf("unknown log %q", kind)
}

// copyFile copies a file to w. A missing file is empty.
func copyFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, err = io.Copy(w, f)
	return err
}

// copyCrashes copies the reports to w, the oldest first, each below its name.
func copyCrashes(w io.Writer, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if _, err := fmt.Fprintf(w, "==> %s <==\n", e.Name()); err != nil {
			return err
		}
		if err := copyFile(w, filepath.Join(dir, e.Name())); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(w); err != nil {
			return err
		}
	}
	return nil
}
