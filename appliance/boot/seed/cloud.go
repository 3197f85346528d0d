package seed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"skep/admin/config"
)

// Platform is the name of a cloud or hypervisor.
type Platform string

// The platforms that [Detect] knows. All but None and VMware have a metadata service.
const (
	None         Platform = ""
	AWS          Platform = "AWS"
	GCP          Platform = "GCP"
	Azure        Platform = "Azure"
	Hetzner      Platform = "Hetzner"
	DigitalOcean Platform = "DigitalOcean"
	VMware       Platform = "VMware"
)

const (
	metadataAddress = "169.254.169.254"
	azureWireServer = "168.63.129.16"
	// azureAssetTag tells Azure from other Hyper-V hosts.
	azureAssetTag = "7783-7084-3265-9085-8269-3286-77"
)

// Detect returns the platform that the firmware names. dmi is /sys/class/dmi/id.
func Detect(dmi fs.FS) Platform {
	read := func(name string) string {
		text, _ := readFile(dmi, name, maxSize)
		return strings.TrimSpace(string(text))
	}
	switch vendor := read("sys_vendor"); {
	case vendor == "Amazon EC2", vendor == "Xen" && strings.HasSuffix(read("bios_version"), ".amazon"):
		return AWS
	case read("product_name") == "Google Compute Engine":
		return GCP
	case read("chassis_asset_tag") == azureAssetTag:
		return Azure
	case vendor == "Hetzner":
		return Hetzner
	case vendor == "DigitalOcean":
		return DigitalOcean
	case strings.HasPrefix(vendor, "VMware"):
		return VMware
	}
	return None
}

// Cloud is the metadata service of a platform.
type Cloud struct {
	Platform Platform
	// Address is HOST or HOST:PORT. If it is set, it replaces all of the platform's addresses.
	Address string
}

// hosts returns the addresses of the metadata service, as they are in a URL.
func (c Cloud) hosts() []string {
	a, err := netip.ParseAddr(c.Address)
	switch {
	case c.Platform == None || c.Platform == VMware:
		return nil
	case err == nil && a.Is6():
		return []string{"[" + c.Address + "]"}
	case c.Address != "":
		return []string{c.Address}
	case c.Platform == AWS:
		return []string{metadataAddress, "[fd00:ec2::254]"}
	case c.Platform == GCP:
		return []string{metadataAddress, "[fd20:ce::254]"}
	case c.Platform == Hetzner:
		return []string{metadataAddress, "[fe80::a9fe:a9fe%25eth0]"}
	}
	return []string{metadataAddress}
}

// hostOf returns HOST, [HOST] or HOST:PORT without brackets and port.
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

func (c Cloud) request(method, path string, header map[string]string) request {
	r := request{method: method, header: header}
	for _, host := range c.hosts() {
		r.urls = append(r.urls, "http://"+host+path)
	}
	return r
}

// optional returns nil for a document that does not exist.
func (c Cloud) optional(ctx context.Context, path string, header map[string]string) ([]byte, error) {
	body, err := c.request(http.MethodGet, path, header).do(ctx)
	if errors.Is(err, statusError(http.StatusNotFound)) {
		return nil, nil
	}
	return body, err
}

// Fetch reads the user-data, the host name and the network. It repeats requests for some
// seconds. It is no error if there is no user-data, or no metadata service on the platform.
func (c Cloud) Fetch(ctx context.Context) (Seed, error) {
	fetch := map[Platform]func(context.Context, *Seed) error{
		AWS: c.aws, GCP: c.gcp, Azure: c.azure, Hetzner: c.hetzner, DigitalOcean: c.digitalOcean,
	}[c.Platform]
	if fetch == nil {
		return Seed{}, nil
	}
	s := Seed{Source: "the user-data of " + string(c.Platform)}
	if err := fetch(ctx, &s); err != nil {
		return Seed{Source: s.Source}, fmt.Errorf("read the metadata of %s: %w", c.Platform, err)
	}
	return s, nil
}

// Bootstrap returns the network with which Fetch reaches the service. It is empty if DHCP
// will do. DigitalOcean has no DHCP, and routes link-local addresses for each machine alone.
func (c Cloud) Bootstrap() config.Network {
	a, _ := netip.ParseAddr(hostOf(c.Address))
	otherAddress := c.Address != "" && !a.IsLinkLocalUnicast()
	if c.Platform != DigitalOcean || otherAddress {
		return config.Network{}
	}
	own := netip.PrefixFrom(netip.AddrFrom4([4]byte{169, 254, 0, 1}), 16)
	return config.Network{Interfaces: []config.Interface{{Name: "eth0", Addresses: []netip.Prefix{own}}}}
}
