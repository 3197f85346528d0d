package config

import (
	"strconv"
)

// check finds values that are valid on their own but exclude each other.
func (d *decoder) check(c *Config) {
	d.checkSwarm(&c.Swarm)
	d.checkAdmin(&c.Admin)
	d.checkMachine(&c.Machine)
	d.checkDisks(c)
	hosts := map[string]bool{}
	for i, r := range c.Registries {
		key := "registries[" + strconv.Itoa(i) + "]"
		if r.Host == "" && !d.has(key+".host") {
			d.add(d.nodes[key], key, "host is missing")
		}
		if r.Host != "" && hosts[r.Host] {
			d.add(d.nodes[key+".host"], key+".host", "%q is listed twice", r.Host)
		}
		if r.Insecure && r.CA != "" {
			d.add(d.nodes[key+".insecure"], key+".insecure", "cannot be combined with ca; set only one of them")
		}
		hosts[r.Host] = true
	}
	d.checkInterfaces(c.Network.Interfaces)
}

func (d *decoder) checkSwarm(s *Swarm) {
	if s.Init != nil && s.Join != nil {
		d.add(d.nodes["swarm.join"], "swarm.join", "cannot be combined with swarm.init; set only one of them")
	}
	if j := s.Join; j != nil {
		if j.Token == "" && !d.has("swarm.join.token") && !d.has("swarm.join.token_file") {
			d.add(d.nodes["swarm.join"], "swarm.join", "token_file is missing")
		}
		if d.count("swarm.join.managers") == 0 {
			d.add(d.nodes["swarm.join"], "swarm.join", "managers is missing; want at least one HOST:PORT")
		}
	}
	if s.Init == nil {
		return
	}
	for i, p := range s.Init.AddressPool {
		key := "swarm.init.address_pool[" + strconv.Itoa(i) + "]"
		if !p.Base.IsValid() {
			if !d.has(key + ".base") {
				d.add(d.nodes[key], key, "base is missing")
			}
			continue
		}
		if p.Size < p.Base.Bits() {
			d.add(d.nodes[key], key, "subnets of size %d do not fit in %s", p.Size, p.Base)
		}
		if first := s.Init.AddressPool[0].Size; p.Size != first {
			d.add(d.nodes[key], key, "has subnets of size %d, but the first pool has %d; all pools must use the same size", p.Size, first)
		}
		for _, q := range s.Init.AddressPool[:i] {
			if q.Base.IsValid() && q.Base.Overlaps(p.Base) {
				d.add(d.nodes[key], key, "%s overlaps %s", p.Base, q.Base)
			}
		}
	}
}

// count returns the number of items in the list at key, also of those that are not valid.
func (d *decoder) count(key string) int {
	if n := d.nodes[key]; n != nil {
		return len(n.Content)
	}
	return 0
}

func (d *decoder) checkAdmin(a *Admin) {
	if d.has("admin.listen") && d.count("admin.listen") == 0 {
		d.add(d.nodes["admin.listen"], "admin.listen", "is empty; want at least one address")
	}
	for _, l := range a.Listen {
		if l.Network == "tcp" && a.TLS.ClientCA == "" && !d.has("admin.tls.client_ca") {
			d.add(d.nodes["admin.listen"], "admin.listen",
				"tcp://%s without admin.tls.client_ca; a TCP listener requires mutual TLS", l.Address)
		}
	}
	if (a.TLS.Cert == "") != (a.TLS.Key == "") && d.has("admin.tls.cert") != d.has("admin.tls.key") {
		d.add(d.nodes["admin.tls"], "admin.tls", "cert and key must be set together")
	}
	if d.has("admin.tls.server_ca") && d.has("admin.tls.cert") {
		d.add(d.nodes["admin.tls.server_ca"], "admin.tls.server_ca", "cannot be combined with cert; set only one of them")
	}
}
