// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// hostConfig is the node's resolv.conf, which is read again when it has changed.
type hostConfig struct {
	path string

	mu      sync.Mutex
	looked  time.Time // when it was last looked at
	seen    fs.FileInfo
	servers []netip.AddrPort
}

// lookEvery is the minimum time between two checks of the file.
const lookEvery = time.Second

func (h *hostConfig) upstreams() []netip.AddrPort {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); h.looked.IsZero() || now.Sub(h.looked) >= lookEvery {
		h.looked = now
		h.look()
	}
	return h.servers
}

// look reads the file if it has changed. If it is missing, which may be for a moment
// while it is replaced, the old servers are kept.
func (h *hostConfig) look() {
	info, err := os.Stat(h.path)
	if err != nil || h.seen != nil && os.SameFile(info, h.seen) && info.ModTime().Equal(h.seen.ModTime()) && info.Size() == h.seen.Size() {
		return
	}
	b, err := os.ReadFile(h.path)
	if err != nil {
		return
	}
	h.seen, h.servers = info, ParseServers(string(b))
}

// ParseServers returns the name servers of a resolv.conf.
func ParseServers(conf string) []netip.AddrPort {
	parsed, err := dns.ClientConfigFromReader(strings.NewReader(conf))
	if err != nil {
		return nil
	}
	var out []netip.AddrPort
	for _, server := range parsed.Servers {
		if a, err := netip.ParseAddr(server); err == nil && !a.IsUnspecified() {
			out = append(out, netip.AddrPortFrom(a.Unmap(), portDNS))
		}
	}
	return out
}
