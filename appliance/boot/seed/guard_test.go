package seed

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"skep/net/link/linktest"
	"skep/store/needs"
)

func TestGuard_KeepsContainersFromAllButDNS(t *testing.T) {
	needs.Root(t)
	check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	container, service := linktest.NewHost(t), linktest.NewHost(t)
	for _, port := range []string{":80", ":53"} {
		service.Within(t, func() error {
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp4", port)
			if err == nil {
				t.Cleanup(func() { _ = l.Close() })
			}
			return err
		})
	}
	dial := func(port uint16, timeout time.Duration) error {
		c, err := (&net.Dialer{Timeout: timeout}).DialContext(t.Context(), "tcp", netip.AddrPortFrom(service.Address, port).String())
		if err != nil {
			return err
		}
		return c.Close()
	}
	cloud := Cloud{GCP, service.Address.String() + ":80"}
	for _, on := range []bool{false, true, true, false} {
		check(t, cloud.Guard(on))
		check(t, dial(80, time.Minute))
		container.Within(t, func() error {
			if !on {
				return dial(80, time.Minute)
			}
			err := dial(53, time.Minute)
			if dial(80, 200*time.Millisecond) == nil {
				t.Error("a container reaches the service")
			}
			return err
		})
	}
	check(t, Cloud{AWS, "2001:db8::254"}.Guard(true)) // the kernel takes the rules for IPv6
}

func TestGuarded_HasTheServiceBesideAConfigDrive(t *testing.T) {
	got, err := Cloud{}.guarded()
	if err != nil || len(got) != 2 || got[0].String() != metadataAddress || !got[1].Is6() {
		t.Errorf("got %v, %v", got, err)
	}
}
