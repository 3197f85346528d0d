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
	Sysctls map[string]string `yaml:"sysctls,omitempty"`
	Modules []string          `yaml:"modules,omitempty"`
	Disks   []Disk            `yaml:"disks,omitempty"`
	// Encryption is [ByTPM], [ByKey] or empty. It acts when the data partition is formatted.
	Encryption string `yaml:"encryption,omitempty"`
	// Unlock is [ByTPM] if a manager keeps its swarm's unlock key on the encrypted partition.
	Unlock   string   `yaml:"unlock,omitempty"`
	Install  Install  `yaml:"install,omitempty"`
	Metadata Metadata `yaml:"metadata,omitempty"`
}

// Install names the disk on which a system that runs from memory installs itself.
type Install struct {
	// Disk is a name such as sda, a path or a serial number.
	Disk string `yaml:"disk,omitempty"`
	// Image is the URL of a disk image. Without it the system comes from the ISO.
	Image  string `yaml:"image,omitempty"`
	SHA256 string `yaml:"sha256,omitempty"`
}

// Metadata has the settings for a cloud's metadata service.
type Metadata struct {
	// Containers lets containers reach the service although it has the node file.
	Containers bool `yaml:"containers"`
}

func (d *decoder) machine(m *Machine) []field {
	return []field{
		{"sysctls", func(n *yaml.Node, key string) { m.Sysctls = d.sysctls(n, key) }},
		d.strs("modules", "the name of a kernel module", &m.Modules, func(s string) bool {
			return len(s) < 56 && strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
		}),
		d.disks(&m.Disks),
		d.oneOf("encryption", &m.Encryption, ByTPM, ByKey),
		d.oneOf("unlock", &m.Unlock, ByTPM),
		{"install", func(n *yaml.Node, key string) { d.install(n, key, &m.Install) }},
		{"metadata", func(n *yaml.Node, key string) { d.mapping(n, key, d.boolean("containers", &m.Metadata.Containers)) }},
	}
}

func (d *decoder) sysctls(n *yaml.Node, key string) map[string]string {
	var all map[string]string
	name := regexp.MustCompile(`^\w+(\.[\w:@-]+(/[\w-]+)?)+$`)
	d.pairs(n, key, func(k, v *yaml.Node) {
		at := clip(join(key, k.Value))
		switch {
		case !name.MatchString(k.Value):
			d.add(k, at, "want the whole name of a setting, such as vm.swappiness")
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

func (d *decoder) install(n *yaml.Node, key string, i *Install) {
	d.mapping(
		n, key,
		d.word("disk", "a disk such as /dev/sda, or its serial number", &i.Disk),
		d.str("image", "the http or https URL of an .img.zst", &i.Image, func(s string) bool {
			return strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://")
		}),
		d.str("sha256", "64 hexadecimal digits", &i.SHA256, func(s string) bool {
			return len(s) == 64 && strings.Trim(strings.ToLower(s), "0123456789abcdef") == ""
		}),
	)
	if i.Disk == "" && (!d.has(key+".disk") || null(d.nodes[key+".disk"])) {
		d.add(n, key, "disk is missing; want one such as /dev/sda")
	}
	if i.SHA256 != "" && !d.has(key+".image") {
		d.add(d.nodes[key+".sha256"], key+".sha256", "given without image; want both, or neither for the system of the ISO")
	}
}

// word returns a field with a text that may look like a number, as serial numbers do.
func (d *decoder) word(name, want string, out *string) field {
	return field{name, func(n *yaml.Node, key string) {
		if n.Kind == yaml.ScalarNode && (n.ShortTag() == "!!int" || n.ShortTag() == "!!float") {
			*out = n.Value
			return
		}
		d.text(n, key, want, out, func(s string) bool { return absolute("/" + s) })
	}}
}

func (d *decoder) checkMachine(m *Machine) {
	if m.Unlock != "" && m.Encryption != ByTPM {
		d.add(d.nodes["unlock"], "unlock", "given without encryption: tpm, which protects the key; want both")
	}
}
