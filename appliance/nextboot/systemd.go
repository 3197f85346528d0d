package nextboot

import (
	"os"
	"path"
	"path/filepath"
	"strings"
)

// systemd reads what the system below root would do at its next boot.
type systemd struct{ root string }

// unitDirs have the units that outlast a boot, and those that are made at each from the partition table.
var unitDirs = []string{"etc/systemd/system", "usr/lib/systemd/system", "lib/systemd/system", "run/systemd/generator.late"}

// disabledUnit returns the name of this process's service if no other unit pulls that in.
func (s systemd) disabledUnit() string {
	for _, line := range linesOf(filepath.Join(s.root, "proc/self/cgroup")) {
		unit := path.Base(line)
		isOwn := strings.HasPrefix(unit, "skep") && strings.HasSuffix(unit, ".service")
		if isOwn && s.isRunning() && len(s.units("*.wants/"+unit))+len(s.units("*.requires/"+unit)) == 0 {
			return unit
		}
	}
	return ""
}

func (s systemd) isRunning() bool { return exists(filepath.Join(s.root, "run/systemd/system")) }

func (s systemd) units(pattern string) (files []string) {
	for _, dir := range unitDirs {
		found, _ := filepath.Glob(filepath.Join(s.root, dir, pattern)) // then there are none
		files = append(files, found...)
	}
	return files
}

func linesOf(file string) []string {
	text, _ := os.ReadFile(file) // a missing file names nothing
	return strings.Split(string(text), "\n")
}
