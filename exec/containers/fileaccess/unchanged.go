package fileaccess

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"skep/exec/filetree"
	"skep/exec/rootfs"
)

// Files that a deploy has uploaded are not data until a task changes them, because the managers have them too. If
// their node is lost, the task can start elsewhere. The leader asks for that every few seconds, so the files are
// hashed only when their metadata has changed.

const (
	// settled is how old a change time must be to show later changes: the kernel's clock for files is coarse.
	settled = 2 * time.Second
	// restFactor limits the cost for a large folder: an answer stands for this many times as long as it took, up
	// to longestRest.
	restFactor  = 100
	longestRest = 20 * time.Second
	// forgotten is how long an answer is kept that nobody asks for.
	forgotten = time.Hour
)

// Uploads tells which volumes have only the files that a deploy has uploaded.
type Uploads struct {
	// IsTransient reports whether a file is no data although a task has made it, like a socket.
	IsTransient func(fs.DirEntry) bool

	mu      sync.Mutex
	answers map[string]uploadAnswer // by directory
}

type uploadAnswer struct {
	// given is what the volume had been given at the time, and version that of its files, or "" if they are data.
	given   filetree.State
	version string
	reowned bool
	// stamp stands for the metadata of the files. It is empty if they must be hashed again.
	stamp string
	until time.Time
}

// Unchanged returns the version that a deploy has put into a volume's directory, if its files are still exactly those.
// It returns "" if they are not, or if it cannot tell. reowned is set if they have other owners, write permissions or
// empty directories than at first.
func (u *Uploads) Unchanged(dir string) (version string, reowned bool) {
	given := opened{dir: dir}.given()
	if given.Given == "" {
		return "", false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	began := time.Now()
	answer := u.answers[dir]
	if !answer.given.Since.Equal(given.Since) {
		answer = uploadAnswer{given: given} // a deploy has come in between
	}
	if !began.Before(answer.until) {
		u.update(&answer, dir)
		answer.until = began.Add(min(restFactor*time.Since(began), longestRest))
		if u.answers == nil {
			u.answers = map[string]uploadAnswer{}
		}
		maps.DeleteFunc(u.answers, func(_ string, a uploadAnswer) bool { return began.Sub(a.until) > forgotten })
		u.answers[dir] = answer
	}
	if answer.version != given.Given {
		return "", false
	}
	return given.Given, answer.reowned
}

// update brings an answer up to date with the files in dir.
func (u *Uploads) update(a *uploadAnswer, dir string) {
	l, ok := listUploads(dir, u.IsTransient)
	files := l.files
	a.reowned = l.owners.differFromFirst(dir)
	if ok && l.stamp != "" && l.stamp == a.stamp {
		return
	}
	a.version = ""
	a.stamp = ""
	root, err := rootfs.Open(dir)
	if err != nil {
		return
	}
	defer root.Close()
	isSent := func(f filetree.File) bool { return marksOf(root, f.Path).Sent != "" }
	// This spares us hashing a database each time. A link has no mark, but no size either.
	isByTask := func(f filetree.File) bool { return f.Size > 0 && f.Changed.After(a.given.Since) && !isSent(f) }
	if !ok || slices.ContainsFunc(files, isByTask) {
		return
	}
	for _, f := range l.transient {
		if isSent(f) { // a project's small yarn.lock looks like a task's lock
			files = append(files, f)
		}
	}
	for i := range files {
		files[i].Sum = sumOf(root, files[i].Path)
	}
	a.version = filetree.Version(files)
	a.stamp = l.stamp
}

// uploadList describes the files of a volume without their content.
type uploadList struct {
	files, transient []filetree.File
	owners           owners
	// stamp is empty if a file has only just changed.
	stamp string
}

// listUploads lists the files below dir. ok is false if that fails, or if they are more than a deploy can upload.
func listUploads(dir string, isTransient func(fs.DirEntry) bool) (l uploadList, ok bool) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return l, false
	}
	defer root.Close()
	var used filetree.Usage
	var newest time.Time
	hash := sha256.New()
	l.owners = owners{}
	err = fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		f := fileOf(name, info)
		used.Entries++
		used.Size += f.Size
		switch {
		case !used.Fits():
			return fs.SkipAll
		case d.IsDir():
			l.owners.add(name, info)
			return nil
		case isTransient(d):
			l.transient = append(l.transient, f)
		default:
			l.owners.add(name, info)
			l.files = append(l.files, f)
		}
		stat, _ := info.Sys().(*syscall.Stat_t) // on Linux it is nothing else
		changed := time.Unix(stat.Ctim.Unix())
		if changed.After(newest) {
			newest = changed
		}
		_, err = fmt.Fprintf(hash, "%q %d %d %d\n", name, stat.Ino, f.Size, changed.UnixNano())
		return err
	})
	if time.Since(newest) > settled {
		l.stamp = string(hash.Sum(nil))
	}
	return l, err == nil && used.Fits()
}
