// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"os"

	"skep/net/dns"
)

// Nameservers returns the node's name servers that containers can reach: those of
// resolv.conf that are not on the loopback device. If there is only a local resolver,
// it returns the servers that systemd-resolved uses. IPv6 servers are left out unless
// containers have IPv6.
func Nameservers(ipv6 bool) []string {
	for _, path := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		b, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		if servers := reachableServers(string(b), ipv6); len(servers) > 0 {
			return servers
		}
	}
	return nil
}

func reachableServers(conf string, ipv6 bool) []string {
	var servers []string
	for _, server := range dns.ParseServers(conf) {
		if a := server.Addr(); a.Is4() && !a.IsLoopback() || ipv6 && a.IsGlobalUnicast() {
			servers = append(servers, a.String())
		}
	}
	return servers
}
