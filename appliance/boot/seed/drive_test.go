package seed

import "testing"

const proxmoxUser = "#cloud-config\nhostname: wrk1\nmanage_etc_hosts: true\nfqdn: wrk1.example.com\nchpasswd:\n  expire: False\nusers:\n  - default\npackage_upgrade: true\n"

type driveCase struct {
	drive files
	want  want
}

func drives() map[string]driveCase {
	return map[string]driveCase{
		"Proxmox": {files{
			"user-data": proxmoxUser, "vendor-data": nodeFile, "meta-data": "instance-id: 1\n",
			"network-config": `version: 1
config:
    - type: physical
      name: eth0
      mac_address: 'bc:24:11:00:00:01'
      subnets:
      - {type: static, address: '10.0.0.5', netmask: '255.255.255.0', gateway: '10.0.0.1'}
      - {type: static6, address: '2001:db8::5/64', gateway: 'fe80::1'}
    - {type: physical, name: eth1, mac_address: 'BC:24:11:00:00:02', subnets: [{type: dhcp4}, {type: ipv6_slaac}]}
    - {type: nameserver, address: ['10.0.0.53'], search: ['example.com']}
`,
		}, want{nodeFile: nodeFile, hostname: "wrk1", interfaces: `
			{match: {mac: "bc:24:11:00:00:01"}, addresses: [10.0.0.5/24, "2001:db8::5/64"], gateway: [10.0.0.1, "fe80::1"], dns: [10.0.0.53], search: [example.com]},
			{match: {mac: "bc:24:11:00:00:02"}, dhcp: true}`}},
		"Proxmox without ipconfig": {
			files{"user-data": proxmoxUser, "vendor-data": "", "network-config": "version: 1\nconfig:\n    - type: nameserver\n      address:\n      - '10.0.0.53'\n"},
			want{hostname: "wrk1"},
		},
		"Proxmox's config drive": {files{
			"openstack/latest/user_data": proxmoxUser, "openstack/latest/vendor_data.json": nodeFile,
			"openstack/latest/meta_data.json": `{"uuid": "1", "network_config": {"content_path": "/content/0000"}}`,
			"openstack/content/0000": "auto lo\niface lo inet loopback\n\n dns_nameservers 10.0.0.53\n dns_search example.com\nauto eth1\n" +
				"iface eth1 inet static\n address 10.0.0.5\n netmask 255.255.255.0\n gateway 10.0.0.1\niface eth1 inet6 dhcp\n",
		}, want{
			nodeFile: nodeFile, hostname: "wrk1",
			interfaces: `{match: {name: eth1}, addresses: [10.0.0.5/24], gateway: 10.0.0.1, dhcp6: true, dns: [10.0.0.53], search: [example.com]}`,
		}},
		"version 1 with a bond": {files{"network-config": `network:
  version: 1
  config:
  - {type: physical, name: ens3}
  - {type: bond, name: bond0, bond_interfaces: [ens3], params: {bond-mode: 4, bond-miimon: 100}, mtu: 9000}
  - {type: vlan, name: a-name-that-is-too-long, vlan_link: bond0, vlan_id: 7, subnets: [{type: static, address: 10.7.0.2, netmask: 24}]}
  - {type: route, destination: 10.8.0.0/16, gateway: 10.7.0.1, metric: 5}
`}, want{interfaces: `{match: {name: eth0}}, {bond: {of: [eth0], mode: 802.3ad}, mtu: 9000},
			{vlan: {name: link2, id: 7, on: bond0}, addresses: [10.7.0.2/24], routes: [{to: 10.8.0.0/16, via: 10.7.0.1, metric: 5}]}`}},
		"version 2": {files{"meta-data": `{"local-hostname": "a.b"}`, "user-data": nodeFile, "vendor-data": "log: {}", "network-config": `version: 2
ethernets:
  renderer: networkd
  first: {match: {name: "en*"}, dhcp4: yes}
  ens4:
    addresses: [10.0.0.5/32, {"2001:db8::5/64": {label: x}}]
    routes: [{to: default, via: 10.0.0.1, on-link: true}, {to: "::/0", via: "fe80::1"}, {to: 10.9.0.1}]
    nameservers: {addresses: [10.0.0.53], search: [example.com.]}
  third: {match: {macaddress: 52:54:00:00:00:03}, set-name: lan}
bonds:
  bond1: {interfaces: [third], parameters: {mode: active-backup}}
vlans:
  v7: {id: 7, link: ens4, dhcp6: true}
`}, want{nodeFile: nodeFile, hostname: "a", interfaces: `{match: {name: eth0}, dhcp: true},
			{match: {name: eth1}, addresses: [10.0.0.5/32, "2001:db8::5/64"], gateway: [10.0.0.1, "fe80::1"], routes: [{to: 10.9.0.1/32}], dns: [10.0.0.53], search: [example.com]},
			{match: {mac: "52:54:00:00:00:03"}}, {bond: {name: bond1, of: ["52:54:00:00:00:03"]}}, {vlan: {name: v7, id: 7, on: eth1}, dhcp6: true}`}},
		"OpenStack": {files{
			"openstack/latest/user_data": gz(nodeFile), "openstack/latest/vendor_data.json": "{}", "openstack/latest/meta_data.json": `{"hostname": "wrk1.novalocal"}`,
			"openstack/latest/network_data.json": `{"links": [{"id": "tap1", "type": "ovs", "ethernet_mac_address": "fa:16:3e:00:00:01", "mtu": 1450},
				{"id": "v", "type": "vlan", "vlan_link": "tap1", "vlan_id": 7, "mtu": null}],
				"networks": [{"type": "ipv4_dhcp", "link": "tap1"}, {"type": "ipv6", "link": "v", "ip_address": "2001:db8::5", "netmask": "ffff:ffff:ffff:ffff::",
				"routes": [{"network": "::", "netmask": "::", "gateway": "2001:db8::1"}]}], "services": [{"type": "dns", "address": "10.0.0.53"}]}`,
		}, want{nodeFile: nodeFile, hostname: "wrk1", interfaces: `{match: {mac: "fa:16:3e:00:00:01"}, dhcp: true, mtu: 1450, dns: [10.0.0.53]},
			{vlan: {id: 7, on: "fa:16:3e:00:00:01"}, addresses: ["2001:db8::5/64"], gateway: "2001:db8::1"}`}},
		"Azure": {files{"ovf-env.xml": `<?xml version="1.0" encoding="utf-8"?>
<Environment xmlns="http://schemas.dmtf.org/ovf/environment/1" xmlns:wa="http://schemas.microsoft.com/windowsazure"><wa:ProvisioningSection>
<LinuxProvisioningConfigurationSet xmlns="http://schemas.microsoft.com/windowsazure"><HostName>wrk1</HostName><CustomData>` + b64(nodeFile) + `</CustomData>
</LinuxProvisioningConfigurationSet></wa:ProvisioningSection></Environment>`}, want{nodeFile: nodeFile, hostname: "wrk1"}},
		"swarm.yaml": {
			files{"swarm.yaml": nodeFile, "token": "t", "user-data": "log: {}", "meta-data": "local-hostname: a", "network-config": "network: {config: disabled}"},
			want{nodeFile: nodeFile, hostname: "a", files: files{"token": "t"}},
		},
		"a wrong address": {
			files{"user-data": nodeFile, "network-config": "{version: 2, ethernets: {eth0: {addresses: [10.0.0.5]}}}"},
			want{nodeFile: nodeFile, warning: `network-config is not used: "10.0.0.5" with the netmask`},
		},
		"a wrong MTU": {files{"network-config": "{version: 2, ethernets: {eth0: {mtu: 5}}}"}, want{warning: "network.interfaces[0].mtu"}},
		"a bridge":    {files{"network-config": "{version: 2, bridges: {br0: {}}}"}, want{warning: "bridges are not supported"}},
	}
}

func TestFromDrive_ReadsEachFormat(t *testing.T) {
	for name, c := range drives() {
		t.Run(name, func(t *testing.T) {
			s, err := FromDrive(c.drive.fs())
			check(t, err)
			c.want.compare(t, s)
		})
	}
}
