package engine_test

import (
	"net/http"
	"testing"

	"github.com/moby/moby/api/types/network"
)

func TestFields_Network(t *testing.T) {
	m := initialised(t)
	name := number()
	const url = "/networks/create"
	on := func(parts ...string) outcome { // looks at what the managers are to make
		return func(t *testing.T, f field) {
			t.Helper()
			var answer network.CreateResponse
			m.ok(t, http.MethodPost, url, merged(t, `{"Name":"`+name()+`","Driver":"overlay"}`, f.set), &answer)
			n, _ := m.store.Snapshot().Networks.Get(answer.ID)
			says(t, n, parts...)
		}
	}
	no := func(text string) outcome { return refused(m, url, `{"Name":"x","Driver":"overlay"}`, text) }
	everyField[network.CreateRequest](t, "fieldsnetwork_test.go", []field{
		{"Attachable", `{"Attachable":true}`, shownIn("appliance/e2e/swarmtest/testdata/swarm/guests.txtar", "--attachable")},
		{"ConfigFrom.Network", `{"ConfigFrom":{"Network":"x"}}`, shownIn("appliance/e2e/swarmtest/testdata/bridgeoptions.txtar", "--config-from")},
		{"ConfigOnly", `{"ConfigOnly":true}`, shownIn("appliance/e2e/swarmtest/testdata/bridgeoptions.txtar", "--config-only")},
		{"Driver", `{"Driver":"macvlan"}`, shownIn("appliance/e2e/swarmtest/testdata/bridgeoptions.txtar", "-d macvlan")},
		{"EnableIPv4", `{"EnableIPv4":false}`, no("IPv4 cannot be disabled")},
		{"EnableIPv6", `{"EnableIPv6":true}`, shownIn("appliance/e2e/swarmtest/testdata/swarm/overlaykinds.txtar", "--ipv6")},
		{"IPAM.Config[].AuxiliaryAddresses", `{"IPAM":{"Config":[{"Subnet":"10.61.0.0/24","AuxiliaryAddresses":{"r":"10.61.0.9"}}]}}`, on(`"Auxiliary":{"r":"10.61.0.9"}`)},
		{"IPAM.Config[].Gateway", `{"IPAM":{"Config":[{"Subnet":"10.62.0.0/24","Gateway":"10.62.0.9"}]}}`, on(`"Gateway":"10.62.0.9"`)},
		{"IPAM.Config[].IPRange", `{"IPAM":{"Config":[{"Subnet":"10.63.0.0/24","IPRange":"10.63.0.128/25"}]}}`, on(`"Range":"10.63.0.128/25"`)},
		{"IPAM.Config[].Subnet", `{"IPAM":{"Config":[{"Subnet":"10.64.0.0/24"}]}}`, on(`"Subnet":"10.64.0.0/24"`)},
		{"IPAM.Driver", `{"IPAM":{"Driver":"odd"}}`, no(`plugin "odd" not found`)},
		{"IPAM.Options", `{"IPAM":{"Options":{"a":"b"}}}`, no(`unknown option "a" of the default IPAM driver`)},
		{"Ingress", `{"Ingress":true,"Attachable":true}`, no("ingress network cannot be attachable")},
		{"Internal", `{"Internal":true}`, shownIn("appliance/e2e/swarmtest/testdata/swarm/overlaykinds.txtar", "--internal")},
		{"Labels", `{"Labels":{"a":"b"}}`, on(`"Labels":{"a":"b"}`)}, // for whoever reads them
		{"Name", `{"Name":"named"}`, on(`"Name":"named"`)},
		{"Options", `{"Options":{"encrypt":""}}`, no(`unknown option "encrypt" of an overlay network`)},
		{"Scope", `{"Scope":"local"}`, no("overlay networks must have the scope swarm")},
	})
}
