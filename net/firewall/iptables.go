// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"encoding/binary"
	"net"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// iptables-nft stores the options -m and -j as the structures of the kernel's x_tables. This file
// knows those that ufw, Docker and common hand-written rules use.

func (w *walk) target(name string) outcomes {
	switch name {
	case "LOG", "NFLOG", "TCPMSS", "CHECKSUM":
		return continues
	case "MARK", "CONNMARK":
		w.mark = nil
		return continues
	}
	return anything
}

func (p *Packet) matches(m *expr.Match) truth {
	port := p.destination().Port()
	switch info := m.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Tcp:
		if info.Option != 0 {
			return maybe
		}
		return truthOf(within(sourcePort, info.SrcPorts) != (info.InvFlags&xt.TcpInvSrcPorts != 0) &&
			within(port, info.DstPorts) != (info.InvFlags&xt.TcpInvDestPorts != 0) &&
			(flagSYN&info.FlagsMask == info.FlagsCmp) != (info.InvFlags&xt.TcpInvFlags != 0))
	case *xt.Udp:
		return truthOf(within(sourcePort, info.SrcPorts) != (info.InvFlags&xt.UdpInvSrcPorts != 0) &&
			within(port, info.DstPorts) != (info.InvFlags&xt.UdpInvDestPorts != 0))
	case *xt.ConntrackMtinfo3:
		return p.matchesConntrack(info)
	case *xt.AddrTypeV1:
		if info.Flags != 0 {
			return maybe
		}
		return truthOf((info.Source == 0 || info.Source&(1<<unix.RTN_UNICAST) != 0) && (info.Dest == 0 || info.Dest&(1<<p.destinationType()) != 0))
	case *xt.Unknown:
		return matchesRaw(m.Name, *info, port)
	}
	return maybe
}

func within(port uint16, ports [2]uint16) bool { return ports[0] <= port && port <= ports[1] }

func (p *Packet) matchesConntrack(info *xt.ConntrackMtinfo3) truth {
	const stateDNAT = 1 << 7
	state := uint16(expr.CtStateBitNEW)
	if p.Target.IsValid() {
		state |= stateDNAT
	}
	asked := net.IPNet{IP: info.OrigDstAddr, Mask: info.OrigDstMask}
	left := xt.ConntrackFlags(info.MatchFlags) &^ xt.ConntrackStateAlias // the rule was written with -m state
	for flag, holds := range map[xt.ConntrackFlags]bool{
		xt.ConntrackState:       info.StateMask&state != 0,
		xt.ConntrackOrigDst:     asked.Contains(p.To.Addr().AsSlice()),
		xt.ConntrackOrigDstPort: within(p.To.Port(), [2]uint16{info.OrigDstPort, info.OrigDstPortHigh}),
	} {
		if inverted := info.InvertFlags&uint16(flag) != 0; left&flag != 0 && holds == inverted {
			return no
		}
		left &^= flag
	}
	if left != 0 {
		return maybe
	}
	return yes
}

// matchesRaw evaluates the matches that the library does not decode.
func matchesRaw(name string, info []byte, port uint16) truth {
	switch name {
	case "limit":
		return yes
	case "rt": // the packet has no routing header
		return no
	case "recent":
		return matchesRecent(info)
	case "multiport":
		return matchesMultiport(info, port)
	}
	return maybe
}

// matchesRecent is for "ufw limit". A new client is in no list, so only --set matches.
func matchesRecent(info []byte) truth {
	const set = 2
	var m struct {
		Seconds, Hits uint32
		Command       uint8
		Invert        bool
	}
	if _, err := binary.Decode(info, binary.NativeEndian, &m); err != nil {
		return maybe
	}
	return truthOf((m.Command&set != 0) != m.Invert)
}

func matchesMultiport(info []byte, port uint16) truth {
	const ofDestination = 1
	var m struct {
		Side, Count uint8
		Ports       [15]uint16
		BeginsRange [15]bool
		Invert      bool
	}
	if _, err := binary.Decode(info, binary.NativeEndian, &m); err != nil || m.Side != ofDestination {
		return maybe
	}
	for i := range min(int(m.Count), len(m.Ports)) {
		first := m.Ports[i]
		if i > 0 && m.BeginsRange[i-1] {
			first = m.Ports[i-1]
		}
		if first <= port && port <= m.Ports[i] {
			return truthOf(!m.Invert)
		}
	}
	return truthOf(m.Invert)
}
