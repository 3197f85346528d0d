package seed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"skep/net/nft"
)

const guardTable = "skep-metadata"

// Guard keeps containers from the metadata service, whose user-data may have a join token,
// or lets them reach it again. It drops forwarded packets, so it does not affect the
// machine itself and containers in its network namespace. DNS passes: on GCP and Azure
// the name server has the same address.
func (c Cloud) Guard(on bool) error {
	if c.Platform == VMware {
		return nil
	}
	conn, err := nft.Open()
	if err == nil {
		err = errors.Join(c.guard(conn, on), conn.Close())
	}
	if err != nil {
		return fmt.Errorf("set the packet filter for the metadata service: %w", err)
	}
	return nil
}

// IsGuarded reports whether the rules of [Cloud.Guard] exist.
func IsGuarded() (bool, error) {
	conn, err := nft.Open()
	if err != nil {
		return false, err
	}
	table, _, err := conn.Read(nft.Inet, guardTable)
	return len(table.Chains) > 0 && len(table.Chains[0].Rules) > 0, errors.Join(err, conn.Close())
}

func (c Cloud) guard(conn *nft.Conn, on bool) error {
	if !on {
		return conn.Delete(nft.Inet, guardTable)
	}
	addresses, err := c.guarded()
	if err != nil {
		return err
	}
	return conn.Replace(guardRules(addresses))
}

// guarded returns the addresses that containers are kept from.
func (c Cloud) guarded() (all []netip.Addr, err error) {
	hosts := c.hosts()
	if c.Platform == None { // OpenStack, which has given a drive
		hosts = []string{cmp.Or(c.Address, metadataAddress), "[fe80::a9fe:a9fe]"}
	}
	if c.Platform == Azure && c.Address == "" {
		hosts = append(hosts, azureWireServer)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout) //nolint:forbidigo // only a name in Address takes time
	defer cancel()
	for _, host := range hosts {
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", hostOf(host))
		if err != nil {
			return nil, err
		}
		for _, a := range found {
			all = append(all, a.Unmap().WithZone(""))
		}
	}
	return all, nil
}

func guardRules(addresses []netip.Addr) nft.Table {
	const dnsPort = 53
	var rules []nft.Rule
	for _, a := range addresses {
		to := func() nft.Rule {
			if a.Is4() {
				return nft.Rule{}.Is4().To(netip.PrefixFrom(a, 32))
			}
			return nft.Rule{}.Is6().To(netip.PrefixFrom(a, 128))
		}
		rules = append(
			rules,
			to().Proto(unix.IPPROTO_UDP).DestinationPort(dnsPort).Accept(),
			to().Proto(unix.IPPROTO_TCP).DestinationPort(dnsPort).Accept(),
			to().Established().Accept(), // Azure's load balancers probe published ports from the wire server's address
			to().Drop(),
		)
	}
	return nft.Table{Family: nft.Inet, Name: guardTable, Chains: []nft.Chain{nft.BaseChain("forward", "filter", nft.Forward, 0, rules...)}}
}
