package nodeapi

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"skep/admin/api"
	"skep/appliance/boot/blockdev"
)

// Disks returns the machine's disks and partitions. system is the disk that it started from.
func Disks(system string) []api.Disk {
	mounts, _ := mountinfo.GetMounts(nil) // then no use is known
	all := []api.Disk{}
	for _, d := range blockdev.List() {
		shown := api.Disk{Name: d.Name, Parent: d.Parent, Size: d.Size, Model: d.Model, Serial: d.Serial, Content: d.Kind, Label: d.Label}
		switch {
		case d.Kind != "":
		case d.Empty():
			shown.Content = "empty"
		default:
			shown.Content = "unknown"
		}
		if shown.Use = mountPoint(mounts, d.Name); d.Name == system {
			shown.Use = "system"
		}
		all = append(all, shown)
	}
	return all
}

// mountPoint returns where a device is mounted, or the device that decrypts it.
func mountPoint(mounts []*mountinfo.Info, name string) string {
	sources := []string{"/dev/" + name}
	holders, _ := os.ReadDir(filepath.Join("/sys/class/block", name, "holders"))
	for _, h := range holders {
		sources = append(sources, "/dev/"+h.Name())
	}
	for _, m := range mounts {
		if slices.Contains(sources, m.Source) && !strings.HasPrefix(m.Mountpoint, "/run/") {
			return m.Mountpoint
		}
	}
	return ""
}
