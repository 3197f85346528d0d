package sitetest

import (
	"fmt"
	"strings"
	"testing"

	"skep/appliance/manager/certificates/pebbletest"
)

// dnsHook sets records of Pebble's DNS server, whose URL is in the credentials.
const dnsHook = `action=set; [ "$1" = present ] || action=clear
wget -O- --post-data "{\"host\":\"$2\",\"value\":\"$3\"}" "$(cat /run/secrets/credentials)/$action-txt"`

func TestSites_GetAWildcardWithABoundAccount(t *testing.T) {
	onlyLong(t)
	const hmac = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	r := newRigWith(t, pebbletest.Config{Keys: map[string]string{"kid": hmac}})
	r.pebble.StartKnot(t, 5353, "other.test", "")
	r.form("m1")
	skep := r.manager.CLI(t, r.binary)
	refused := func(want string, args ...string) {
		t.Helper()
		out, err := skep.Try(args...)
		if r.expect(want, out); err == nil {
			t.Errorf("%q succeeded", args)
		}
	}
	bind := "http enable " + r.authority() + " --eab-kid kid --eab-hmac-file "
	refused("refused to create an account with this key", strings.Fields(bind+r.file("wrong", "d3Jvbmc"+hmac[7:]))...)
	r.skep(bind + r.file("hmac", hmac+"\n"))

	knot := fmt.Sprintf("http dns add other.test --provider rfc2136 --server %[1]s:5353 --name-servers %[1]s:5353 --credentials ", r.outside.Addr)
	refused("a different secret for this key", strings.Fields(knot+r.file("wrong", "acme:d3Jvbmc="))...)
	r.expect("The provider works", r.skep(knot+r.file("key", pebbletest.KnotKey)))

	api := fmt.Sprintf("http://%s:8055", r.outside.Addr)
	command := strings.Fields("http dns add example.test --provider command --image app --name-servers " + r.outside.Addr.String() +
		" --credentials " + r.file("api", api) + " -- sh -c")
	refused(`non-zero exit \(3\).*skep service logs skep-dns-`, append(command, "exit 3")...)
	r.expect("The provider works", skep.Run(append(command, dnsHook, "hook")...))
	r.docker("service rm " + r.docker("service ls -q"))

	r.docker("service create -q -d --no-resolve-image --name web -e NAME=web -l skep.http.host=*.example.test -l skep.http.port=8080 app")
	r.awaitPage(r.manager.Addr, shopPage, "200 name=web")
	first := r.serial(r.manager.Addr)
	r.expect(`\*.example.test has a new certificate`, r.skep("http renew "+shop))
	r.await("true", func() string { return fmt.Sprint(r.serial(r.manager.Addr) != first) })
	r.expect("No certificate is missing", r.skep("http renew"))
	refused("could no longer be renewed", "http", "dns", "rm", "example.test")
	refused(`nothing was changed: the valid certificates of \*.example.test .*--yes`, "http", "enable", "--directory", r.pebble.Directory+"/staging")

	r.await("^web\n$", func() string { return r.docker("service ls --format {{.Name}}") + r.docker("secret ls -q") })
	if shown := r.skep("http ls --format json") + r.skep("http dns ls"); strings.Contains(shown, hmac) || strings.Contains(shown, api) {
		t.Errorf("credentials are shown: %s", shown)
	}
	r.manager.AwaitWell(t)
}
