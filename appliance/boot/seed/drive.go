package seed

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"io/fs"
	"path"
	"slices"
)

// drive collects the seed of a drive.
type drive struct {
	Seed
	dir fs.FS
}

// FromDrive reads a NoCloud drive, an OpenStack config drive or Azure's provisioning disk.
// Of several node files, swarm.yaml comes before the user-data, and that before the vendor-data.
func FromDrive(dir fs.FS) (Seed, error) {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return Seed{}, err
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	d := drive{dir: dir}
	switch {
	case has("openstack"):
		d.openStack()
	case has("ovf-env.xml"):
		d.azure()
	default:
		if name, _ := pickNodeFile(entries); name != "" {
			d.Seed, _, err = FromDir(dir)
		}
		d.noCloud()
	}
	return d.Seed, err
}

// read returns nil for a file that is missing or cannot be read.
func (d *drive) read(name string) []byte {
	content, err := readFile(d.dir, name, maxSize)
	if !errors.Is(err, fs.ErrNotExist) {
		d.warn(path.Base(name), err)
	}
	return content
}

// metaData is cloud-init's meta-data.
type metaData struct {
	LocalHostname string `yaml:"local-hostname"`
	Hostname      string
	// Interfaces is a network in the format of /etc/network/interfaces.
	Interfaces string `yaml:"network-interfaces"`
}

func (d *drive) noCloud() {
	d.Source = noCloudSource
	// These are cloud-init's own files, which FromDir may have taken for files beside the node file.
	for _, name := range []string{"user-data", "vendor-data", "meta-data", "network-config"} {
		delete(d.Files, name)
	}
	d.addUserData("user-data", d.read("user-data"))
	d.addUserData("vendor-data", d.read("vendor-data"))
	var meta metaData
	d.warn("meta-data", decodeYAML(d.read("meta-data"), &meta))
	d.offerHostname(meta.LocalHostname, meta.Hostname)
	d.addNetwork("network-config", d.read("network-config"), parseNetworkConfig)
	d.addNetwork("network-interfaces", []byte(meta.Interfaces), parseENI)
}

func (d *drive) openStack() {
	const dir = "openstack/latest/"
	d.Source = configDriveSource
	d.addUserData("user_data", d.read(dir+"user_data"))
	d.addUserData("vendor_data.json", vendorData(d.read(dir+"vendor_data.json")))
	var meta struct {
		Hostname, Name string
		Network        struct {
			Path string `json:"content_path"`
		} `json:"network_config"`
	}
	if text := d.read(dir + "meta_data.json"); len(text) > 0 {
		d.warn("meta_data.json", json.Unmarshal(text, &meta))
	}
	d.offerHostname(meta.Hostname, meta.Name)
	d.addNetwork("network_data.json", d.read(dir+"network_data.json"), parseNetworkData)
	if meta.Network.Path != "" {
		name := "openstack" + path.Clean("/"+meta.Network.Path)
		d.addNetwork(name, d.read(name), parseENI)
	}
}

// vendorData returns the part for cloud-init. OpenStack writes a JSON string or object,
// and Proxmox the user's text as it is.
func vendorData(text []byte) []byte {
	var value any
	if json.Unmarshal(text, &value) != nil {
		return text
	}
	if object, ok := value.(map[string]any); ok {
		value = object["cloud-init"]
	}
	inner, _ := value.(string)
	return []byte(inner)
}

func (d *drive) azure() {
	d.Source = "Azure's custom data"
	var env struct {
		Set struct{ HostName, CustomData string } `xml:"ProvisioningSection>LinuxProvisioningConfigurationSet"`
	}
	if text := d.read("ovf-env.xml"); text != nil {
		d.warn("ovf-env.xml", xml.Unmarshal(text, &env))
	}
	d.addUserData("custom data", []byte(env.Set.CustomData))
	d.offerHostname(env.Set.HostName)
}

const noCloudSource, configDriveSource = "the NoCloud drive", "the config drive"

// IsDrive reports whether the source of a seed is a cloud-init drive.
func IsDrive(source string) bool { return source == noCloudSource || source == configDriveSource }
