// SPDX-License-Identifier: Apache-2.0

package modules

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

// Load loads modules of the running kernel, by name or alias, with their dependencies. A
// module that is loaded or built in is no error; an unknown one is an error of the kind
// fs.ErrNotExist. After an error Load goes on with the next name.
func Load(names ...string) error { return new(Batch).Load(names...) }

// Exists reports whether the running kernel has a module, loaded or not.
func Exists(name string) bool {
	if _, err := os.Stat(filepath.Join("/sys/module", normalize(name))); err == nil {
		return true
	}
	dir, _ := Dir() // then Open fails
	db, err := Open(dir)
	if err != nil {
		return false
	}
	_, ok := db.Resolve(name)
	return ok
}

// Batch is for several calls of [Load] in a row: it reads the database once at most.
type Batch struct {
	dir    string
	loader *Loader
}

// Load is like the function [Load].
func (b *Batch) Load(names ...string) (err error) {
	if names = slices.DeleteFunc(slices.Clone(names), live); len(names) == 0 {
		return nil
	}
	if b.dir == "" {
		if b.dir, err = Dir(); err != nil {
			return err
		}
	}
	if b.loader == nil {
		db, err := Open(b.dir)
		if err != nil {
			return fmt.Errorf("load modules %s: %w", strings.Join(names, ", "), err)
		}
		b.loader = NewLoader(db)
	}
	return b.loader.Load(names...)
}

// Loader loads modules, each at most once. It may be used by several goroutines.
type Loader struct {
	db *Database
	mu sync.Mutex
	// tried has the result for each module that was loaded or failed to load, by name.
	tried map[string]error
}

// NewLoader returns a loader of the modules in a database.
func NewLoader(db *Database) *Loader { return &Loader{db: db, tried: map[string]error{}} }

// Load is like the function [Load]. It does not try a module again that failed to load.
func (l *Loader) Load(names ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, name := range names {
		if err := l.load(name); err != nil {
			errs = append(errs, fmt.Errorf("load module %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

func (l *Loader) load(name string) error {
	found, ok := l.db.Resolve(name)
	if !ok {
		return fmt.Errorf("it is not in %s: %w", l.db.dir, fs.ErrNotExist)
	}
	// If an alias has several modules, one of them is enough.
	var errs []error
	for _, module := range found {
		errs = append(errs, l.insert(module))
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// insert loads a module after its dependencies.
func (l *Loader) insert(module string) error {
	c := closure{db: l.db, seen: map[string]bool{}}
	c.add(module, false)
	for _, f := range c.files {
		err, tried := l.tried[f.name]
		if !tried {
			if !live(f.name) {
				err = insert(filepath.Join(l.db.dir, f.path))
			}
			l.tried[f.name] = err
		}
		if err != nil && !f.optional {
			return err
		}
	}
	return nil
}

// live reports whether a module is loaded and initialised.
func live(name string) bool {
	state, err := os.ReadFile(filepath.Join("/sys/module", normalize(name), "initstate"))
	return err == nil && strings.TrimSpace(string(state)) == "live"
}

func insert(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	flags := 0
	if !strings.HasSuffix(path, ".ko") {
		flags = unix.MODULE_INIT_COMPRESSED_FILE
	}
	err = unix.FinitModule(int(f.Fd()), "", flags)
	if flags != 0 && (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOEXEC)) {
		err = insertUnpacked(f)
	}
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("insert %s: %w", path, err)
	}
	return nil
}

// insertUnpacked decompresses a module and loads it, for kernels that do not decompress.
func insertUnpacked(f *os.File) error {
	var in io.Reader
	switch filepath.Ext(f.Name()) {
	case ".zst":
		r, err := zstd.NewReader(f, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		defer r.Close()
		in = r
	case ".gz":
		r, err := gzip.NewReader(f)
		if err != nil {
			return err
		}
		in = r
	default:
		return errors.New("this kernel does not decompress modules; want .ko, .ko.gz or .ko.zst")
	}
	image, err := io.ReadAll(in)
	if err != nil {
		return fmt.Errorf("decompress: %w", err)
	}
	return unix.InitModule(image, "")
}
