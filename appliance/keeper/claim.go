package keeper

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// A release without keepers never ends one. So a keeper ends by itself when the data directory
// belongs to a process that has not claimed it.
const (
	claimName = "keeper.claim"
	// lockName is the file beside the run directory that the node's process locks.
	lockName = "lock"
	// strangerTicks is the time between two looks for such a process. Two in a row must find it.
	strangerTicks = 2
)

// Claim tells a keeper that the process which has just locked the data directory knows of keepers.
func Claim(runDir string) error {
	return os.WriteFile(filepath.Join(runDir, claimName), []byte(strconv.Itoa(os.Getpid())), 0o600)
}

// stranger returns the ID of the process that has locked the data directory without a claim, or "".
// It does not try the lock: a node that starts would find it taken.
func stranger(runDir string) string {
	lock, err := os.Stat(filepath.Join(filepath.Dir(runDir), lockName))
	if err != nil {
		return ""
	}
	claimed, _ := os.ReadFile(filepath.Join(runDir, claimName))
	locks, _ := os.ReadFile("/proc/locks") // procfs has no parser for it
	inode := fmt.Sprintf(":%d", lock.Sys().(*syscall.Stat_t).Ino)
	for line := range strings.Lines(string(locks)) {
		// 1: FLOCK ADVISORY WRITE PID MAJOR:MINOR:INODE 0 EOF
		f := strings.Fields(line)
		if len(f) > 5 && f[1] == "FLOCK" && strings.HasSuffix(f[5], inode) && f[4] != string(claimed) && hasOpen(f[4], lock) {
			return f[4]
		}
	}
	return ""
}

// hasOpen reports whether a process has a file open. The device in /proc/locks is not on every file
// system the one that stat returns.
func hasOpen(pid string, file os.FileInfo) bool {
	descriptors, _ := filepath.Glob("/proc/" + pid + "/fd/*")
	return slices.ContainsFunc(descriptors, func(path string) bool {
		open, err := os.Stat(path)
		return err == nil && os.SameFile(open, file)
	})
}

// strangers follows who has the data directory while a keeper has no node.
type strangers struct {
	ticks int
	last  string
}

// tick reports whether a process without a claim has taken over.
func (s *strangers) tick(runDir string) bool {
	if s.ticks++; s.ticks%strangerTicks != 0 {
		return false
	}
	before := s.last
	s.last = stranger(runDir)
	return s.last != "" && s.last == before
}
