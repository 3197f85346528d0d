package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/upgrade"
)

const mib = 1 << 20

//go:embed files
var files embed.FS

// layout is the disk's partitions but the last, which a machine makes at its first
// start. Old Windows shows only the first one of a stick, and none of type ESP.
var layout = []struct {
	name   string
	kind   gpt.GUID
	length int64
}{
	{gpt.ConfigName, gpt.BasicData, 16 * mib},
	{gpt.BIOSName, gpt.BIOSBoot, 1 * mib},
	{gpt.ESPName, gpt.EFISystem, 256 * mib},
}

// fill adds the kernel and the initramfs to the skeleton of a disk.
func (b *builder) fill(ctx context.Context, disk string, s system) error {
	start, esp := int64(mib), layout[len(layout)-1]
	for _, p := range layout[:len(layout)-1] {
		start += p.length
	}
	const others = 12 * mib // the loaders, twice while they are replaced, and the licences
	initrd := s.slotInitrd()
	if size, room := int64(len(s.vmlinuz)+len(initrd)), (esp.length-others)/2; size > room {
		return fmt.Errorf("the system has %d MiB and a slot has room for %d: choose fewer options", size/mib, room/mib)
	}
	return b.mcopy(ctx, fmt.Sprintf("%s@@%d", disk, start), []file{{"slotA/vmlinuz", s.vmlinuz}, {"slotA/initrd.zst", initrd}}, "slotA")
}

// skeleton makes the disk without the kernel and the initramfs, and returns its path.
func (b *builder) skeleton(ctx context.Context, s system) (string, error) {
	disk := filepath.Join(b.work, "disk.img")
	f, err := os.Create(disk)
	if err != nil {
		return "", err
	}
	defer f.Close()
	size := int64(2 * mib) // the table and its copy
	for _, p := range layout {
		size += p.length
	}
	if err = f.Truncate(size); err != nil {
		return "", err
	}
	table, err := b.partition(size)
	if err != nil {
		return "", err
	}
	if err = table.Write(f); err != nil {
		return "", err
	}
	config, bios, esp := table.Partitions[0], table.Partitions[1], table.Partitions[2]
	if b.target.bios {
		var core []byte
		if core, err = b.mkimage(ctx, "i386-pc", "(,gpt3)/grub", "", biosModules+" "+bootModules); err != nil {
			return "", err
		}
		if err = b.biosBoot(ctx, f, core, int64(bios.First)); err != nil {
			return "", err
		}
	}
	content, err := b.content(ctx, s) // last, because it lists the packages that were used
	if err != nil {
		return "", err
	}
	if err := b.fat(ctx, disk, table, config, "SWARM", "53574d01", content.config, "-F", "12"); err != nil {
		return "", err
	}
	// With larger clusters there would be too few of them for FAT32.
	return disk, b.fat(ctx, disk, table, esp, "SWARMESP", "53574d02", content.esp, "-F", "32", "-s", "4")
}

// partition derives all GUIDs from the version: equal input gives equal images.
func (b *builder) partition(size int64) (*gpt.Table, error) {
	guid := func(name string) gpt.GUID { return gpt.NamedGUID("skep " + b.version + b.target.suffix() + " " + name) }
	table, err := gpt.New(guid("disk"), size, 512)
	for _, p := range layout {
		if err != nil {
			return nil, err
		}
		_, err = table.Add(gpt.Partition{Name: p.name, Type: p.kind, ID: guid(p.name)}, p.length)
	}
	if err == nil {
		table.Find(gpt.ConfigName).Attributes |= gpt.Fresh
	}
	return table, err
}

// file is one on a FAT partition. The order is that on the disk.
type file struct {
	path string
	data []byte
}

type content struct{ config, esp []file }

func (b *builder) content(ctx context.Context, s system) (content, error) {
	loaders, err := b.loaders(ctx)
	if err != nil {
		return content{}, err
	}
	manifest, err := b.manifest(s)
	if err != nil {
		return content{}, err
	}
	esp, err := b.copyright(ctx)
	if err != nil {
		return content{}, err
	}
	for _, l := range loaders {
		esp = append(esp, l.file, file{l.path + ".stamp", l.stamp})
	}
	return content{
		config: []file{{"swarm.yaml", dos(b.text("swarm.yaml"))}, {"README.txt", dos(b.text("README.txt"))}},
		esp: append(esp, []file{
			{signedConfig, []byte("set prefix=($root)/grub\nconfigfile ($root)/grub/grub.cfg\n")},
			{"grub/grub.cfg", b.text("grub.cfg")},
			{"grub/grubenv", upgrade.Slots{Slot: upgrade.SlotA}.Block()},
			{"slotA/manifest.json", manifest},
			{"slotB/", nil},
		}...),
	}, nil
}

// text returns one of the files beside this program.
func (b *builder) text(name string) []byte {
	text, err := files.ReadFile("files/" + name)
	if err != nil {
		panic(err)
	}
	return []byte(strings.ReplaceAll(string(text), "@ARGUMENTS@", b.target.arguments()))
}

// dos gives a text the line ends that every editor knows.
func dos(b []byte) []byte { return []byte(strings.ReplaceAll(string(b), "\n", "\r\n")) }

func (b *builder) read(ctx context.Context, pkg, path string) ([]byte, error) {
	root, err := b.pkg(ctx, pkg, "")
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(root, path))
}

// fat makes a file system in a partition and puts files there.
func (b *builder) fat(ctx context.Context, disk string, t *gpt.Table, p gpt.Partition, label, id string, content []file, args ...string) error {
	start, length := t.Extent(p)
	args = append(args, "--invariant", "-n", label, "-i", id, "-h", fmt.Sprint(p.First), "--offset", fmt.Sprint(p.First), disk, fmt.Sprint(length/1024))
	if err := b.tool(ctx, "mkfs.vfat", args...); err != nil {
		return err
	}
	return b.mcopy(ctx, fmt.Sprintf("%s@@%d", disk, start), content)
}

// mcopy puts files into the FAT file system of an image, and makes their directories
// but for the existing ones.
func (b *builder) mcopy(ctx context.Context, image string, content []file, existing ...string) error {
	dir, err := os.MkdirTemp(b.work, "fat")
	if err != nil {
		return err
	}
	made := map[string]bool{".": true}
	for _, name := range existing {
		made[name] = true
	}
	for _, f := range content {
		path := filepath.Dir(f.path) // of "slotB/", too
		for i := range len(path) + 1 {
			if part := path[:i]; (i == len(path) || path[i] == '/') && !made[part] {
				made[part] = true
				if err := b.tool(ctx, "mmd", "-i", image, "::/"+part); err != nil {
					return err
				}
			}
		}
		if f.data == nil {
			continue
		}
		from := filepath.Join(dir, filepath.Base(f.path))
		if err := errors.Join(os.WriteFile(from, f.data, 0o644), os.Chtimes(from, epoch, epoch)); err != nil {
			return err
		}
		if err := b.tool(ctx, "mcopy", "-m", "-i", image, from, "::/"+f.path); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// tool runs one of Debian's tools, told what time it is.
func (b *builder) tool(ctx context.Context, name string, args ...string) error {
	c := exec.CommandContext(ctx, name, args...)
	c.Dir = b.work
	c.Env = append(os.Environ(), fmt.Sprint("SOURCE_DATE_EPOCH=", epoch.Unix()), "MTOOLS_SKIP_CHECK=1", "LC_ALL=C", "TZ=UTC")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
