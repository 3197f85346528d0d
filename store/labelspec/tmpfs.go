package labelspec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
)

// The options of a tmpfs reach runc, for which some are instructions of its own: tmpcopyup copies files as root.
// Anyone who may start a container can set them, so only those of Docker and of the kernel's tmpfs are passed on.

// IsTmpfsOption reports whether an option of --tmpfs is Docker's or the kernel's.
func IsTmpfsOption(option string) bool {
	if key, value, hasValue := strings.Cut(option, "="); hasValue {
		isKnown := slices.Contains([]string{"size", "mode", "uid", "gid", "nr_inodes", "nr_blocks", "mpol", "huge"}, key)
		return isKnown && !strings.Contains(value, ",")
	}
	switches := []string{"suid", "dev", "exec", "mand", "atime", "diratime", "relatime", "strictatime"}
	propagations := []string{"bind", "unbindable", "private", "shared", "slave"}
	return slices.Contains([]string{"defaults", "ro", "rw", "sync", "async", "dirsync", "remount", "noswap", "inode32", "inode64"}, option) ||
		slices.Contains(switches, strings.TrimPrefix(option, "no")) ||
		slices.Contains(propagations, strings.TrimPrefix(option, "r"))
}

// TmpfsErrors returns an error for each other option, by its mount and its text. short has the options
// of --tmpfs or of the label [Tmpfs] by their paths, and long the mounts of --mount.
func TmpfsErrors(short map[string]string, long []mount.Mount) map[string]error {
	refused := map[string]error{}
	refuse := func(target, option, want string) {
		refused[target+":"+option] = fmt.Errorf("invalid tmpfs option %.80q at %.200s: want %s", option, target, want)
	}
	for target, options := range short {
		for option := range strings.SplitSeq(options, ",") {
			if option != "" && !IsTmpfsOption(option) {
				refuse(target, option, "a flag such as ro or exec, or a value for size, mode, uid, gid, nr_inodes, nr_blocks, mpol or huge")
			}
		}
	}
	for _, m := range long {
		for _, pair := range cmp.Or(m.TmpfsOptions, &mount.TmpfsOptions{}).Options {
			if option := strings.Join(pair, "="); option != "exec" && option != "noexec" {
				refuse(m.Target, option, "exec or noexec")
			}
		}
	}
	return refused
}
