package cli

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"skep/admin/cli/apiclient"
	"skep/store/object"
)

// printTunnel prints the result of skep network check without a network, which tests WireGuard between the nodes.
func printTunnel(w io.Writer, c object.NetworkCheck, problems bool) {
	for _, n := range c.Nodes {
		for _, fault := range n.Faults {
			fmt.Fprintf(w, "%s: %s\n", hostname(n), apiclient.Printable(fault))
		}
		if n.Unavailable != "" {
			fmt.Fprintf(w, "%s: unavailable: %s\n", hostname(n), apiclient.Printable(n.Unavailable))
		}
	}
	if len(c.Nodes) == 1 && c.Nodes[0].Well() && len(c.Nodes[0].Paths) == 0 {
		fmt.Fprintln(w, "WireGuard is on, and the swarm has no other node yet.")
	}
	printPaths(w, c, "", problems)
}

// printPaths prints a table of the WireGuard paths from each node to each other one, with the results of a small and a
// full-size echo. With problems it has only the paths that fail. gap and the heading are printed only if there is a row.
func printPaths(w io.Writer, c object.NetworkCheck, gap string, problems bool) {
	head := gap + "FROM\tTO\tPATH\tHANDSHAKE\tECHO\tFULL SIZE\tRESULT\n"
	for _, n := range c.Nodes {
		for _, p := range n.Paths {
			if problems && p.Well() {
				continue
			}
			fmt.Fprint(w, head)
			head = ""
			apiclient.PrintRow(w, hostname(n), p.To, wayOf(p), handshakeOf(p), echoed(p.Echo), fullSizeOf(p), resultOf(hostname(n), p))
		}
	}
}

func wayOf(p object.TunnelPath) string {
	switch {
	case p.Relay != "":
		return "through " + p.Relay
	case p.Endpoint.IsValid():
		return "direct, " + p.Endpoint.String()
	}
	return "none"
}

func handshakeOf(p object.TunnelPath) string {
	if p.Handshake.IsZero() {
		return "never"
	}
	return max(time.Since(p.Handshake), 0).Round(time.Second).String() + " ago"
}

func fullSizeOf(p object.TunnelPath) string {
	switch {
	case p.LargeEcho == 0:
		return "no"
	case p.Narrow:
		return "yes, in parts"
	}
	return "yes"
}

func resultOf(from string, p object.TunnelPath) string {
	switch {
	case p.Down:
		return "not asked: it is down"
	case p.Echo == 0:
		return fmt.Sprintf("no response: if this persists, check that UDP port %d is open between %s and %s", p.Port, cmp.Or(p.Relay, from), p.To)
	case p.LargeEcho == 0:
		return "large packets are lost: the path needs an MTU of at least 1280 bytes"
	}
	return "ok"
}
