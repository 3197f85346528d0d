package config

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// Disk is a further disk of the OS image. Exactly one of Serial, Label and Path is set.
type Disk struct {
	Serial string
	Label  string
	Path   string
	Mount  string
	// Blank is what the disk reads as before it is written: zeros, if it is empty, or [BlankRandom].
	Blank string `json:",omitempty"`
}

// BlankRandom says that a disk reads as random bytes where it was never written.
const BlankRandom = "random"

// String names the disk as the node file does.
func (d Disk) String() string {
	switch {
	case d.Serial != "":
		return "serial " + d.Serial
	case d.Label != "":
		return "label " + d.Label
	}
	return d.Path
}

// KeptDirs returns the directories of the OS image that are links to the same names in /var.
func KeptDirs() []string { return []string{"/srv", "/opt", "/mnt", "/home", "/data"} }

// MountPoint returns the directory that the disk is mounted on, without links.
func (d Disk) MountPoint() string {
	if slices.ContainsFunc(KeptDirs(), func(dir string) bool { return Within(d.Mount, dir) }) {
		return "/var" + d.Mount
	}
	return d.Mount
}

// Within reports whether the clean path p is dir or below it.
func Within(p, dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") }

func (d *decoder) disks(all *[]Disk) value {
	return list(d, all, Disk{}, func(disk *Disk) value {
		return d.disk(disk).then(func(n *yaml.Node, key string) {
			for _, before := range *all {
				switch {
				case disk.Mount != "" && before.Mount != "" && Within(before.MountPoint(), disk.MountPoint()):
					d.add(n, key, "%s would hide the earlier disk on %s; want another directory", disk.Mount, before.Mount)
				case disk.String() != "" && disk.String() == before.String():
					d.add(n, key, "%s is listed twice", clip(disk.String()))
				}
			}
		})
	})
}

func (d *decoder) disk(disk *Disk) value {
	isDevice := func(s string) bool { return absolute(s) && strings.HasPrefix(s, "/dev/") }
	keys := d.mapping([]field{
		{
			name: "serial", form: "text",
			help:  "Selects a disk by its serial number, as shown by `skep os disks`.",
			value: d.word("a serial number as shown by 'skep os disks'", &disk.Serial),
		},
		{
			name: "label", form: "text",
			help:  "Selects a file system by its label.",
			value: d.word("the label of a file system", &disk.Label),
		},
		{
			name: "path", form: "path",
			help:  "Selects a disk by its [device path](os-disks.md#name-a-disk). Prefer `serial`.",
			value: d.str("a device such as /dev/sdb", &disk.Path, isDevice),
		},
		{
			name: "mount", form: "path",
			help:  "The mount point: `/var/lib/skep/volumes`, or a directory under `/srv`, `/opt`, `/mnt`, `/home` or `/data`.",
			value: d.str("an absolute path", &disk.Mount, absolute),
		},
		{
			name:  "blank",
			help:  "What the disk contains when it is new: `zeros`, which is assumed without this key, or `random` for a volume that its provider [encrypts](os-disks.md#add-a-disk).",
			value: d.oneOf(&disk.Blank, "zeros", BlankRandom),
		},
	})
	return d.ifValid(keys, func(n *yaml.Node, key string) {
		given := disk.Serial + disk.Label + disk.Path
		switch {
		case given == "" || given != cmp.Or(disk.Serial, disk.Label, disk.Path):
			d.add(n, key, "want exactly one of serial, label and path")
		case disk.Mount == "":
			d.add(n, key, "mount is missing; want a directory such as /mnt/data")
		default:
			disk.Mount = path.Clean(disk.Mount)
		}
	})
}

// checkDisks refuses mount points that would hide the node's own files, or are not writable.
func (d *decoder) checkDisks(c *Config) {
	volumes := path.Join(c.DataDir, "volumes")
	for i, disk := range c.Disks {
		kept := slices.ContainsFunc(KeptDirs(), func(dir string) bool { return Within(disk.MountPoint(), "/var"+dir) })
		if disk.Mount != "" && !kept && disk.Mount != volumes {
			key := "disks[" + strconv.Itoa(i) + "].mount"
			d.add(d.nodes[key], key, "%q; want %s, or a directory in %s", clip(disk.Mount), volumes, strings.Join(KeptDirs(), ", "))
		}
	}
}
