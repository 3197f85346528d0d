package netconf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/runspec"
	"skep/store/errkind"
)

// parseLink splits a link: name, name:alias, or /name:/container/alias as inspect shows it.
func parseLink(link string) (name, alias string) {
	name, alias, _ = strings.Cut(link, ":")
	return strings.TrimPrefix(name, "/"), path.Base(cmp.Or(alias, name))
}

// findLinked resolves a name, or an ID of at least 12 digits. A shorter one could be the name
// of a missing container, like db, and the link would get the variables of another.
func (nc *Connector) findLinked(ref string) (record.Live, error) {
	c, err := nc.Index.Find(ref)
	if len(ref) < 12 && (err != nil || c.Record().Name != ref) {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	return c, err
}

// resolveLinks checks the links of a new container. On the default bridge the linked
// containers must exist, and all links are kept in the host configuration, as name:alias.
func (nc *Connector) resolveLinks(r *record.Container) error {
	if mode := r.Host.NetworkMode; len(r.Host.Links) > 0 && record.Exclusive(mode) {
		return invalid("conflicting options: the network mode %s cannot be used with links", mode)
	}
	all := nc.networksOf(r)
	i := slices.IndexFunc(all, chosenNetwork.isDefaultBridge)
	if i < 0 {
		return nil
	}
	var links []string
	for _, link := range slices.Concat(r.Host.Links, all[i].settings.Links) {
		name, alias := parseLink(link)
		target, err := nc.findLinked(name)
		if err != nil {
			return invalid("could not get container for %s: %v", name, err) // not found would mean the image
		}
		if !IsName(alias + "_") { // one letter is enough
			return invalid("invalid alias of link %q: only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed", link)
		}
		links = append(links, target.Record().Name+":"+alias)
	}
	slices.Sort(links)
	r.Host.Links = slices.Compact(links)
	return nil
}

// dnsLinks returns the container's links for its name server: names by alias.
func (nc *Connector) dnsLinks(r *record.Container) map[string]string {
	links := slices.Clone(r.Host.Links)
	for _, c := range nc.networksOf(r) {
		links = append(links, c.settings.Links...)
	}
	names := map[string]string{}
	for _, link := range links {
		name, alias := parseLink(link)
		if len(name) == record.IDLength && strings.Trim(name, "0123456789abcdef") == "" {
			name = name[:12]
		}
		names[alias] = name
	}
	return names
}

// bridgeLinks returns the links of a container that is on the default bridge.
func (nc *Connector) bridgeLinks(r *record.Container) []string {
	if len(r.Host.Links) == 0 || !slices.ContainsFunc(nc.networksOf(r), chosenNetwork.isDefaultBridge) {
		return nil
	}
	return r.Host.Links
}

// AddLinks adds the hosts and variables of links on the default bridge to a copy of a record.
// The error names the links that it left out.
func (nc *Connector) AddLinks(r *record.Container) error {
	var errs []error
	for _, link := range nc.bridgeLinks(r) {
		name, alias := parseLink(link)
		target, addr := nc.linkTarget(name)
		switch {
		case addr.IsValid():
			r.Host.ExtraHosts = append(slices.Clip(r.Host.ExtraHosts), linkNames(alias, &target)+":"+addr.String())
			r.Config.Env = append(linkEnv(r.Name, alias, addr, &target.Config), r.Config.Env...)
		case len(nc.networksOf(r)) == 1: // else the link may be for another network
			errs = append(errs, invalid("Cannot link to a non running container: /%s AS /%s/%s: it must run on the default bridge", name, r.Name, alias))
		}
	}
	return errors.Join(errs...)
}

// linkTarget returns a container and its address on the default bridge, if it has one.
func (nc *Connector) linkTarget(ref string) (record.Container, netip.Addr) {
	c, err := nc.findLinked(ref)
	if err != nil {
		return record.Container{}, netip.Addr{}
	}
	at, _ := nc.Networks.Attachment(c.Record().ID)
	p, _ := netip.ParsePrefix(at.Address)
	return c.Record(), p.Addr()
}

// linkNames returns the names of a linked container in the file hosts.
func linkNames(alias string, target *record.Container) string {
	names := alias + " " + runspec.Hostname(target.ID, &target.Config)
	if alias != target.Name {
		names += " " + target.Name
	}
	return names
}

// linkEnv returns the variables that describe a linked container: its ports and variables.
func linkEnv(parent, alias string, addr netip.Addr, target *container.Config) []string {
	prefix := strings.ReplaceAll(strings.ToUpper(alias), "-", "_")
	env := []string{fmt.Sprintf("%s_NAME=/%s/%s", prefix, parent, alias)}
	for i, p := range slices.SortedFunc(maps.Keys(target.ExposedPorts), comparePorts) {
		url := fmt.Sprintf("%s://%s:%d", p.Proto(), addr, p.Num())
		if i == 0 {
			env = append(env, prefix+"_PORT="+url)
		}
		key := fmt.Sprintf("%s_PORT_%d_%s", prefix, p.Num(), strings.ToUpper(string(p.Proto())))
		env = append(env, key+"="+url, key+"_ADDR="+addr.String(), fmt.Sprint(key, "_PORT=", p.Num()), key+"_PROTO="+string(p.Proto()))
	}
	for _, v := range target.Env {
		if name, _, ok := strings.Cut(v, "="); ok && name != "HOME" && name != "PATH" {
			env = append(env, prefix+"_ENV_"+v)
		}
	}
	return env
}

// incomingLink is a link on the default bridge, as its target has it.
type incomingLink struct{ id, name, alias string }

// incomingLinks returns the links of all containers, by the name of their target.
func (nc *Connector) incomingLinks() map[string][]incomingLink {
	all := map[string][]incomingLink{}
	for _, c := range nc.Index.All() {
		r := c.Record()
		for _, link := range nc.bridgeLinks(&r) {
			name, alias := parseLink(link)
			all[name] = append(all[name], incomingLink{r.ID, r.Name, alias})
		}
	}
	return all
}

// UpdateLinkers writes a container's new address into the hosts of those that link to it.
func (nc *Connector) UpdateLinkers(ctx context.Context, id string) {
	target, addr := nc.linkTarget(id)
	if !addr.IsValid() {
		return
	}
	for _, l := range nc.incomingLinks()[target.Name] {
		if err := nc.setLinkLine(l.id, l.alias, fmt.Sprintf("%s\t%s\n", addr, linkNames(l.alias, &target))); err != nil {
			nc.Logger.WarnContext(ctx, "could not update a link", "container", l.id[:12], "err", err)
		}
	}
}

// setLinkLine replaces the line of a link in a container's hosts, if it has that file.
func (nc *Connector) setLinkLine(id, alias, line string) error {
	old := regexp.MustCompile(`(?m)^[0-9.]+\t` + regexp.QuoteMeta(alias) + ` .*\n`)
	err := HostsChange(filepath.Join(nc.Dirs.Dir(id), "hosts"), func(now []byte) []byte { return old.ReplaceAllLiteral(now, []byte(line)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ShownLinks returns the links of the host configuration as the API shows them.
func ShownLinks(r *record.Container) (links []string) {
	for _, link := range r.Host.Links {
		name, alias := parseLink(link)
		links = append(links, fmt.Sprintf("/%s:/%s/%s", name, r.Name, alias))
	}
	return links
}

// WithLinkNames gives linked containers a further name for each link, /container/alias.
func (nc *Connector) WithLinkNames(list []container.Summary) []container.Summary {
	links := nc.incomingLinks()
	for i, s := range list {
		for _, l := range links[s.Names[0][1:]] {
			list[i].Names = append(list[i].Names, "/"+l.name+"/"+l.alias)
		}
	}
	return list
}

// RemoveLink removes a link from r and from the container's hosts.
func (nc *Connector) RemoveLink(r *record.Container, alias string) error {
	kept := slices.DeleteFunc(slices.Clone(r.Host.Links), func(link string) bool {
		_, has := parseLink(link)
		return has == alias
	})
	if len(kept) == len(r.Host.Links) {
		return errkind.Errorf(errdefs.ErrNotFound, "container %s has no link %s", r.Name, alias)
	}
	r.Host.Links = kept
	return nc.setLinkLine(r.ID, alias, "")
}
