package config

import (
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

// The values of the key encryption: what opens the data partition.
const (
	ByTPM = "tpm"
	ByKey = "key"
)

// Machine has the settings of the machine below the node. Its keys are at the top of the file.
type Machine struct {
	// Sysctls has the values of the kernel's settings by their names, such as vm.swappiness.
	Sysctls map[string]string
	Modules []string
	Disks   []Disk
	// Encryption is [ByTPM], [ByKey] or empty. It acts when the data partition is formatted.
	Encryption string
	// Unlock is [ByTPM] if a manager keeps its swarm's unlock key on the encrypted partition.
	Unlock   string
	Install  Install
	Metadata Metadata
}

// Install names the disk on which a system that runs from memory installs itself.
type Install struct {
	// Disk is a name such as sda, a path or a serial number.
	Disk string
	// Image is the URL of a disk image. Without it the system comes from the ISO.
	Image  string
	SHA256 string
}

// Metadata has the settings for a cloud's metadata service.
type Metadata struct {
	// Containers lets containers reach the service although it has the node file.
	Containers bool
}

func (d *decoder) machine(m *Machine) []field {
	isModule := func(s string) bool {
		return len(s) < 56 && strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
	}
	return []field{
		{
			name: "sysctls", effect: AtOnce, form: "name: value", byDefault: "none",
			help:  "Kernel parameters. If you remove one from the file, it returns to its previous value.",
			value: readBy(&m.Sysctls, d.sysctls),
		},
		{
			name: "modules", effect: AtOnce, form: "[name]", byDefault: "none",
			help:  "Kernel modules to load at startup. If you remove one from the file, it stays loaded until the next reboot.",
			value: d.strs("the name of a kernel module", &m.Modules, isModule),
		},
		{name: "disks", effect: AtReboot, value: d.disks(&m.Disks)},
		{
			name: "encryption", effect: AtReset, byDefault: "none",
			help:  "How the [encrypted data partition](os-disks.md#encrypt-the-data-partition) is unlocked: `tpm` or `key`.",
			value: d.oneOf(&m.Encryption, ByTPM, ByKey),
		},
		{
			name: "unlock", effect: AtOnce, byDefault: "none",
			help:  "With `tpm`, a manager with autolock unlocks itself. Requires `encryption: tpm`.",
			value: d.oneOf(&m.Unlock, ByTPM),
		},
		{name: "install", effect: AtRestart, value: d.install(&m.Install)},
		{name: "metadata", effect: AtOnce, value: d.metadata(&m.Metadata)},
	}
}

func (d *decoder) install(i *Install) value {
	isURL := func(s string) bool { return strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://") }
	isSum := func(s string) bool { return len(s) == 64 && strings.Trim(strings.ToLower(s), "0123456789abcdef") == "" }
	return d.mapping([]field{
		{
			name: "disk", form: "path or serial number",
			help:  "The empty disk to install to when the system is running from memory.",
			value: d.word("a disk such as /dev/sda, or its serial number", &i.Disk),
		},
		{
			name: "image", form: "URL", byDefault: "the system on the ISO",
			help:  "The disk image to install. Required after a PXE boot.",
			value: d.str("the http or https URL of an .img.zst", &i.Image, isURL),
		},
		{
			name: "sha256", form: "text", byDefault: "none",
			help:  "The expected SHA-256 checksum of that image.",
			value: d.str("64 hexadecimal digits", &i.SHA256, isSum),
		},
	}).then(func(n *yaml.Node, key string) {
		if i.Disk == "" && (!d.has(key+".disk") || null(d.nodes[key+".disk"])) {
			d.add(n, key, "disk is missing; want one such as /dev/sda")
		}
		if i.SHA256 != "" && !d.has(key+".image") {
			d.add(d.nodes[key+".sha256"], key+".sha256", "requires image; set both, or omit both to install the system on the ISO")
		}
	})
}

func (d *decoder) metadata(m *Metadata) value {
	return d.mapping([]field{
		{
			name:  "containers",
			help:  "Lets containers reach the cloud's metadata service even if the node file came from that service.",
			value: d.boolean(&m.Containers),
		},
	})
}

func (d *decoder) sysctls(n *yaml.Node, key string) map[string]string {
	var all map[string]string
	name := regexp.MustCompile(`^\w+(\.[\w:@-]+(/[\w-]+)?)+$`)
	d.pairs(n, key, func(k, v *yaml.Node) {
		at := clip(join(key, k.Value))
		switch {
		case !name.MatchString(k.Value):
			d.add(k, at, "want the full name of a kernel parameter, such as vm.swappiness")
		case v.Kind != yaml.ScalarNode || null(v) || v.ShortTag() == "!!bool":
			d.add(v, at, "is %s; want a number or a string", kind(v))
		case strings.Contains(v.Value, "\n"):
			d.add(v, at, "has several lines; want one")
		case all == nil:
			all = map[string]string{k.Value: v.Value}
		default:
			all[k.Value] = v.Value
		}
	})
	return all
}

// word returns a value with a text that may look like a number, as serial numbers do.
func (d *decoder) word(want string, out *string) value {
	return bind(out, "", func(n *yaml.Node, key string) {
		if n.Kind == yaml.ScalarNode && (n.ShortTag() == "!!int" || n.ShortTag() == "!!float") {
			*out = n.Value
			return
		}
		d.text(n, key, want, out, func(s string) bool { return absolute("/" + s) })
	})
}

func (d *decoder) checkMachine(m *Machine) {
	if m.Unlock != "" && m.Encryption != ByTPM {
		d.add(d.nodes["unlock"], "unlock", "requires 'encryption: tpm', which protects the stored unlock key")
	}
}
