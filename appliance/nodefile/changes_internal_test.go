package nodefile

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"skep/admin/config"
)

// A field whose key has no effect would be stored, and never take effect.
func TestChanges_NoticesEveryField(t *testing.T) {
	changed := new(config.Config)
	var walk func(name string, v reflect.Value)
	walk = func(name string, v reflect.Value) {
		sample, isLeaf := map[reflect.Type]any{
			reflect.TypeFor[netip.Addr](): netip.IPv6Loopback(), reflect.TypeFor[netip.Prefix](): netip.MustParsePrefix("::/0"),
		}[v.Type()]
		switch kind := v.Kind(); {
		case isLeaf:
			v.Set(reflect.ValueOf(sample))
		case kind == reflect.Struct:
			for i := range v.NumField() {
				walk(name+"."+v.Type().Field(i).Name, v.Field(i))
			}
			return
		case kind == reflect.String:
			v.SetString("x")
		case kind == reflect.Bool:
			v.SetBool(true)
		case kind == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case kind == reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
		case kind == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
		if got := Changes(new(config.Config), changed, true); len(got) != 1 {
			t.Errorf("%s changes the keys %v; want one: declare its key, with an effect, in admin/config", name, got)
		}
		v.SetZero()
	}
	walk("Config", reflect.ValueOf(changed).Elem())
}

func TestMoved(t *testing.T) {
	node := func(address string, listen ...string) *config.Config {
		c := &config.Config{Network: config.Network{Interfaces: []config.Interface{{}}}}
		if address != "" {
			c.Network.Interfaces[0].Addresses = []netip.Prefix{netip.MustParsePrefix(address)}
		}
		for _, l := range listen {
			c.Admin.Listen = append(c.Admin.Listen, config.Listener{Network: "tcp", Address: l})
		}
		return c
	}
	const old, other = "10.0.0.5/24", "10.0.0.6/24"
	for _, c := range []struct {
		name          string
		before, after *config.Config
		want          string
	}{
		{name: "no change", before: node(old, ":2376"), after: node(old, ":2376")},
		{name: "no change, two ports", before: node(old, ":2376", ":443"), after: node(old, ":2376", ":443")},
		{name: "to DHCP", before: node(old, ":2376"), after: node("", ":2376")},
		{name: "another address", before: node(old, ":2376"), after: node(other, "0.0.0.0:2376"), want: "tcp://10.0.0.6:2376"},
		{name: "from DHCP", before: node("", ":2376"), after: node("fd00::6/64", ":2376"), want: "tcp://[fd00::6]:2376"},
		{name: "another port", before: node(old, ":2376"), after: node(old, ":443"), want: "tcp://10.0.0.5:443"},
		{name: "another listener", before: node(old, ":2376"), after: node(old, "10.1.0.5:2376"), want: "tcp://10.1.0.5:2376"},
	} {
		from, to := moved("[::ffff:10.0.0.5]:2376", c.before, c.after)
		if strings.Join(to, " ") != c.want || (from == "tcp://10.0.0.5:2376") != (c.want != "") {
			t.Errorf("%s: from %q to %v; want %q", c.name, from, to, c.want)
		}
	}
}
