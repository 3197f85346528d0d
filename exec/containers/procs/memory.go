package procs

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"

	"skep/exec/syspaths"
)

// AvailableMemory returns how many bytes a new container can use before the kernel has to swap or to kill. The node may
// itself run in a cgroup with a limit. It reports false if it cannot tell, or if containers cannot have a limit.
func (t *Table) AvailableMemory() (bytes int64, ok bool) {
	root, limitFile, usageFile, prefix := syspaths.CgroupRoot+"/memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"
	if cgroups.IsCgroup2UnifiedMode() {
		root, limitFile, usageFile, prefix = syspaths.CgroupRoot, "memory.max", "memory.current", ""
	}
	if _, err := os.Stat(filepath.Join(root, "memory.stat")); err != nil {
		return 0, false
	}
	bytes = math.MaxInt64
	if kB, found := counters("/proc/meminfo")["MemAvailable:"]; found {
		bytes = int64(kB) << 10
	}
	for group := path.Join("/", t.CgroupParent); ; group = path.Dir(group) {
		dir := filepath.Join(root, group)
		if limit := number(filepath.Join(dir, limitFile)); limit > 0 && limit < math.MaxInt64/2 {
			stat := counters(filepath.Join(dir, "memory.stat"))
			cache := int64(stat[prefix+"active_file"] + stat[prefix+"inactive_file"])
			bytes = min(bytes, limit-number(filepath.Join(dir, usageFile))+cache)
		}
		if group == "/" {
			return bytes, bytes != math.MaxInt64
		}
	}
}

// number reads a file with one number. It returns zero for a missing file, and for the word "max".
func number(file string) int64 {
	text, _ := os.ReadFile(file)
	n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n
}
