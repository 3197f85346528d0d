package fileaccess

import (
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
// their node is lost, the task can start elsewhere. The leader asks for that every few seconds, so a file is
// hashed only when its metadata has changed.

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
	// sums has the files that were hashed.
	sums  map[fileStamp]string
	until time.Time
}

// fileStamp stands for a file's content. No program can set the time of a change.
type fileStamp struct {
	inode         uint64
	size, changed int64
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
		answer = uploadAnswer{given: given, sums: answer.sums} // a deploy has come in between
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
	known := a.sums
	a.version, a.sums = "", map[fileStamp]string{}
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
	for i, f := range files {
		stamp, isSettled := l.stamps[f.Path]
		if files[i].Sum = known[stamp]; files[i].Sum == "" {
			files[i].Sum = sumOf(root, f.Path)
		}
		if isSettled {
			a.sums[stamp] = files[i].Sum
		}
	}
	a.version = filetree.Version(files)
}

// uploadList describes the files of a volume without their content.
type uploadList struct {
	files, transient []filetree.File
	owners           owners
	// stamps lacks the files that have only just changed.
	stamps map[string]fileStamp
}

// listUploads lists the files below dir. ok is false if that fails, or if they are more than a deploy can upload.
func listUploads(dir string, isTransient func(fs.DirEntry) bool) (l uploadList, ok bool) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return l, false
	}
	defer root.Close()
	var used filetree.Usage
	began := time.Now()
	l.owners, l.stamps = owners{}, map[string]fileStamp{}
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
		if changed := time.Unix(stat.Ctim.Unix()); began.Sub(changed) > settled {
			l.stamps[name] = fileStamp{inode: stat.Ino, size: f.Size, changed: changed.UnixNano()}
		}
		return nil
	})
	return l, err == nil && used.Fits()
}
