package appliance

import (
	"crypto/x509"
	"slices"
	"time"

	"skep/admin/problems"
	"skep/appliance/hostinfo"
	"skep/appliance/membership"
	"skep/appliance/upgrade"
	"skep/pki/identity"
)

// machine returns the facts that `skep status` derives this node's problems from.
func (n *node) machine() problems.Machine {
	return problems.Machine{
		Name:      n.host.Name(),
		Unreached: n.network.plane.Unreached(),
		Alone:     n.alone(),
		Disk:      hostinfo.Disk(n.dir.Path()),
		Cgroups:   hostinfo.NoCgroups(),
		Damaged:   n.dir.Damaged(),
		Earlier:   n.dir.Glob(membership.EarlierPrefix + "*"),
		System:    append(n.fileProblems(), systemProblems(machineFindings())...),
		Strays:    n.volumes.Strays(),
		Lost:      slices.Concat(n.lost, n.containers.Warnings(), n.containers.LogProblems()),
		Clocks:    n.clocks.Ahead(),
		Pulls:     n.pulls.List(time.Now(), n.images.Complete),
		OldImages: n.oldImages.Failure(),
		Gossip:    n.gossip.Failure(),
		DataPort:  n.network.plane.TakenPort(),
		Address:   n.lackedAddress(),

		SlowWrite:   n.membership.SlowDisk(),
		Certificate: certificateOf(n.keys.State()),
	}
}

// lackedAddress returns nil if the machine has the address that the node advertises.
func (n *node) lackedAddress() *problems.Address {
	a, lacked := n.membership.LackedAddress()
	if !lacked {
		return nil
	}
	p := &problems.Address{Advertised: a.Advertised, Instead: a.Instead, Had: a.Had, InFile: a.InFile}
	if !upgrade.OnImage() { // there the node reads a copy
		p.File = n.dir.NodeFile()
	}
	return p
}

// certificateOf returns the node's certificate, valid or expired; nil if it has none.
func certificateOf(s identity.State) *x509.Certificate {
	cert, _, err := s.TLS()
	if err != nil {
		return nil
	}
	return cert.Leaf
}
