package seed_test

import (
	"reflect"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/seed"
)

func offer(source, text string) seed.Offer {
	return seed.Offer{Seed: seed.Seed{Source: source, NodeFile: []byte(text)}, Cloud: source == "cloud"}
}

func TestNext_CopiesOnlyWhatIsNew(t *testing.T) {
	drive, cloud := offer("drive", "a"), offer("cloud", "b")
	withFile := offer("drive", "a")
	withFile.Files = map[string][]byte{"ca.pem": nil}
	copied, _ := seed.Origin{}.Next(false, []seed.Offer{drive})
	for _, c := range []struct {
		name         string
		before       seed.Origin
		hasFile      bool
		offers       []seed.Offer
		take, source string
	}{
		{name: "no source"},
		{name: "the first source counts", offers: []seed.Offer{drive, cloud}, take: "drive", source: "drive"},
		{name: "a source without a file", offers: []seed.Offer{{}, cloud}, take: "cloud", source: "cloud"},
		{name: "the operator's own file", hasFile: true, offers: []seed.Offer{drive}},
		{name: "an unchanged source", before: copied, hasFile: true, offers: []seed.Offer{drive}, source: "drive"},
		{name: "a removed drive", before: copied, hasFile: true, source: "drive"},
		{name: "the same file elsewhere", before: copied, hasFile: true, offers: []seed.Offer{offer("cloud", "a")}, source: "cloud"},
		{name: "a changed source", before: copied, hasFile: true, offers: []seed.Offer{offer("drive", "c")}, take: "drive", source: "drive"},
		{name: "a further file", before: copied, hasFile: true, offers: []seed.Offer{withFile}, take: "drive", source: "drive"},
		{name: "a lost copy", before: copied, offers: []seed.Offer{drive}, take: "drive", source: "drive"},
	} {
		next, take := c.before.Next(c.hasFile, c.offers)
		if take == nil {
			take = &seed.Offer{}
		}
		if take.Source != c.take || next.Source != c.source || next.Cloud != (c.source == "cloud") {
			t.Errorf("%s: takes %q, and remembers %+v", c.name, take.Source, next)
		}
	}
}

func TestOrigin_NameAndNetworkOutlastTheirSource(t *testing.T) {
	cfg, err := config.Parse([]byte("network: {interfaces: [{match: {name: eth0}, addresses: [10.0.0.2/24], gateway: 10.0.0.1}], ntp: [10.0.0.1]}"), "")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	o, _ := seed.ReadOrigin(dir).Next(true, []seed.Offer{{Seed: seed.Seed{Hostname: "first"}}, {Seed: seed.Seed{Hostname: "second", Network: &cfg.Network}}})
	if err = o.Write(dir); err != nil {
		t.Fatal(err)
	}
	o, _ = seed.ReadOrigin(dir).Next(true, nil)
	if got := o.NetworkOf(config.Network{}); o.Hostname != "first" || !reflect.DeepEqual(got, cfg.Network) {
		t.Errorf("got %s, %+v", o.Hostname, got)
	}
	own := config.Network{Interfaces: []config.Interface{{Name: "eth1"}}, NTP: []string{"own"}}
	if got := o.NetworkOf(own); !reflect.DeepEqual(got, own) {
		t.Errorf("the node file's network became %+v", got)
	}
}

func TestRenewed_KeepsChangesThroughTheAPIAlsoAfterATypo(t *testing.T) {
	const disks = "disks: [{serial: A, mount: /srv}]\n"
	o, _ := seed.Origin{}.Next(false, []seed.Offer{offer("drive", "hostname: a\n")})
	present := []byte("hostname: a\n" + disks)
	if got := o.Renewed(present, []byte("hostnam: b\n")); string(got) != "hostnam: b\n" {
		t.Errorf("a wrong file became %q", got)
	}
	o, _ = o.Next(true, []seed.Offer{offer("drive", "hostnam: b\n")})
	if got := o.Renewed(present, []byte("hostname: b\n")); string(got) != "hostname: b\n"+disks {
		t.Errorf("got %q", got)
	}
}
