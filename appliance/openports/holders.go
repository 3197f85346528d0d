package openports

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// holder is the process that has a socket. One of its fields is set.
type holder struct {
	container, program string
	skep               bool
}

var containerID = regexp.MustCompile(`[0-9a-f]{64}`)

// socketHolders returns the holders of the sockets in the machine's network namespace, by inode. owners describes the
// containers by their IDs. Errors are ignored, because a process can end at any time.
func socketHolders(owners map[string]string) map[uint32]holder {
	holders := map[uint32]holder{}
	machine, _ := os.Readlink("/proc/thread-self/ns/net")
	self := fmt.Sprint("/proc/", os.Getpid())
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range processes {
		if namespace, _ := os.Readlink(dir + "/ns/net"); namespace == machine && dir != self {
			noteSockets(holders, dir, identify(dir, owners))
		}
	}
	// The node comes last: it shares sockets with its proxy and its keeper.
	noteSockets(holders, "/proc/self", holder{skep: true})
	return holders
}

func identify(dir string, owners map[string]string) holder {
	cgroups, _ := os.ReadFile(dir + "/cgroup")
	for _, id := range containerID.FindAllString(string(cgroups), -1) {
		if owners[id] != "" {
			return holder{container: owners[id]}
		}
	}
	name, _ := os.ReadFile(dir + "/comm")
	arguments, _ := os.ReadFile(dir + "/cmdline") // the node starts its helpers as /proc/self/exe, which is then their name
	if strings.HasPrefix(string(name), "skep") || strings.HasPrefix(string(arguments), "skep\x00") {
		return holder{skep: true}
	}
	return holder{program: strings.TrimSpace(string(name))}
}

func noteSockets(holders map[uint32]holder, dir string, h holder) {
	files, _ := os.ReadDir(dir + "/fd")
	for _, f := range files {
		target, _ := os.Readlink(dir + "/fd/" + f.Name())
		var inode uint32
		if _, err := fmt.Sscanf(target, "socket:[%d]", &inode); err == nil {
			holders[inode] = h
		}
	}
}
