package shim

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// Program is the program of shims.
type Program interface {
	// Sum is the SHA-256 of its bytes.
	Sum() ([]byte, error)
	Open() (io.ReadCloser, error)
}

// Self is the running binary as a program, also if the file at its path has been replaced.
type Self struct{}

const self = "/proc/self/exe"

// Sum reads all of it.
func (Self) Sum() ([]byte, error) { return sumOf(self) }

// Open opens it.
func (Self) Open() (io.ReadCloser, error) { return os.Open(self) }

// Install copies the program to dir/<version>-<hash>/skep, unless it is there, and removes the
// programs from which no process runs. Shims run from that file and not from the node's binary,
// because an upgrade replaces that one, and the runtime needs the file of a running container to
// stay as it is.
//
// It only returns the path. The work is done by ready, when it is first called: it takes seconds on a
// slow processor. After an error the next call tries again.
func Install(dir, version string, p Program) (exe string, ready func() error, err error) {
	sum, err := p.Sum()
	if err != nil {
		return "", nil, fmt.Errorf("install in %s: %w", dir, err)
	}
	name := fileName(version, sum)
	exe = filepath.Join(dir, name, "skep")
	var mu sync.Mutex
	var done bool
	return exe, func() error {
		mu.Lock()
		defer mu.Unlock()
		if done {
			return nil
		}
		if found, err := sumOf(exe); err != nil || !bytes.Equal(found, sum) {
			if err := copyProgram(p, exe, sum); err != nil {
				return fmt.Errorf("install in %s: %w", dir, err)
			}
		}
		done = true
		return prune(dir, name)
	}, nil
}

func fileName(version string, sum []byte) string {
	clean := strings.Map(func(r rune) rune {
		if r == '/' || r < ' ' {
			return '-'
		}
		return r
	}, version)
	return clean + "-" + hex.EncodeToString(sum[:min(len(sum), 8)])
}

func sumOf(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return nil, err
	}
	return sum.Sum(nil), nil
}

// copyProgram copies the program and renames the complete copy. It does not sync it: the next start
// finds damage of a power cut by the hash.
func copyProgram(p Program, exe string, want []byte) error {
	dir := filepath.Dir(exe)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	from, err := p.Open()
	if err != nil {
		return err
	}
	defer from.Close()
	tmp, err := os.OpenFile(filepath.Join(filepath.Dir(dir), ".skep"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(tmp, sum), from)
	if err = errors.Join(err, tmp.Close()); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return errors.New("the binary does not match its checksum")
	}
	return os.Rename(tmp.Name(), exe)
}

// prune removes the copies that no process runs from, except keep.
func prune(dir, keep string) error {
	used := map[string]bool{keep: true}
	procs, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return err
	}
	for _, p := range procs {
		exe, err := os.Readlink(p)
		if err != nil {
			continue // it ended, or is a kernel thread
		}
		if rest, ok := strings.CutPrefix(exe, dir+"/"); ok {
			used[strings.Split(rest, "/")[0]] = true
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove old copies: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() || used[e.Name()] {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("remove old copies: %w", err)
		}
	}
	return nil
}
