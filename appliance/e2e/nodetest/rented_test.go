package nodetest_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func TestRent_OutsidersReachOnlyPublicAddressesThatUfwAllows(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := nodetest.NewSwarm(t, "", "")
	s.Rent(t, nodetest.Rental{Ufw: true})
	walled := s.Add(t, "walled", "")
	s.Rent(t, nodetest.Rental{NAT: true})
	translated := s.Add(t, "translated", "")
	stranger := s.AddStranger(t, "stranger")
	home := s.AddBehind(t, "home", "", s.AddRouter(t, "router", false))
	walled.Shell(t, "ufw allow 80/tcp")
	walled.PowerOff(t)
	walled.PowerOn(t)
	for _, do := range []func(func() error) error{walled.Do, translated.Do, s.DoAtProvider} {
		for _, port := range []string{":80", ":81"} {
			if err := do(func() error {
				l, err := net.Listen("tcp", port)
				if err == nil {
					t.Cleanup(func() { _ = l.Close() })
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, c := range []struct {
		from *nodetest.Node
		to   netip.Addr
		port uint16
		open bool
	}{
		{from: stranger, to: walled.Public(), port: 80, open: true},
		{from: stranger, to: walled.Public6(), port: 80, open: true},
		{from: stranger, to: walled.Public(), port: 81},
		{from: home, to: translated.Public(), port: 81, open: true},
		{from: home, to: translated.Addr, port: 81},
		{from: translated, to: walled.Addr, port: 80, open: true},
		{from: walled, to: netip.MustParseAddr(nodetest.ProviderHost), port: 80, open: true},
	} {
		patience := 300 * time.Millisecond
		if c.open {
			patience = nodetest.Timeout
		}
		err := c.from.Do(func() error {
			conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(c.to, c.port).String(), patience)
			if err != nil {
				return err
			}
			return conn.Close()
		})
		if (err == nil) != c.open {
			t.Errorf("from %s to port %d of %s: %v, want open: %t", c.from.Name, c.port, c.to, err, c.open)
		}
	}
}
