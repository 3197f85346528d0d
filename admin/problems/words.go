package problems

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// This file has the wording that the checks of all packages share.

// Day words a time to the minute.
func Day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// Size words a number of bytes.
func Size(b uint64) string {
	if b >= 1<<30 {
		return fmt.Sprintf("%.1f GB", float64(b)/(1<<30))
	}
	return fmt.Sprintf("%d MB", b>>20)
}

// FirstNames lists a few names, and counts the others.
func FirstNames(all []string) string {
	const most = 5
	names := strings.Join(all[:min(len(all), most)], ", ")
	if more := len(all) - most; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return names
}

// NodeName returns the name by which users know a node.
func NodeName(n swarm.Node) string { return cmp.Or(n.Description.Hostname, n.ID) }

// NodeArgument returns how a command names a node: by its host name if that is unique and
// needs no quotes.
func NodeArgument(f Facts, n swarm.Node) string {
	host := n.Description.Hostname
	plain := host != "" && host[0] != '-' && strings.Trim(strings.ToLower(host), "abcdefghijklmnopqrstuvwxyz0123456789.-_") == ""
	if !plain || slices.ContainsFunc(f.Nodes, func(o swarm.Node) bool {
		return o.ID != n.ID && strings.EqualFold(o.Description.Hostname, host)
	}) {
		return n.ID
	}
	return host
}

// Collision returns the first subnet that overlaps a route.
func Collision(subnets, routes []netip.Prefix) (subnet, route netip.Prefix, found bool) {
	for _, s := range subnets {
		if i := slices.IndexFunc(routes, s.Overlaps); i >= 0 {
			return s, routes[i], true
		}
	}
	return subnet, route, false
}

// quoted returns text as one word of a shell.
func quoted(text string) string { return api.ShellWord(text) }
