package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"gopkg.in/yaml.v3"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/nodefilecmd"
	"skep/admin/config"
	"skep/pki"
)

// A new user's context works only if the nodes listen on TCP and trust the CA that signs users, and if the context trusts the
// nodes' certificates. Those settings are the "section" admin of a node file. From format level 5 on, the swarm distributes
// them ("shared"). Below that level, and for a few nodes (see member.needsFile), this command patches the node files.

// prepared is the result of prepareNodes: what a context needs in order to reach the nodes.
type prepared struct {
	addresses   []string // of the managers
	public      []string // of the managers that advertise a private address, and also have a public one
	port        string   // of the server
	serverCerts []string // the certificates by which a client verifies the nodes
	// isShared is set if nodes get the users from the swarm.
	isShared bool
	// checked and changed count node files.
	checked, changed int
}

const orphanedContexts = "existing contexts trust a CA that was stored only in the node files, and no reachable manager has that CA (this happens after a restore)"

// prepareNodes makes all nodes accept the certificates that the swarm signs. given are further addresses at which clients reach
// the managers. With create, the swarm may raise its format level, and store a new CA for its nodes' certificates.
func prepareNodes(ctx context.Context, docker command.Cli, given []string, create bool) (p prepared, err error) {
	members, err := readMembers(ctx, docker.Client())
	if err != nil {
		return p, err
	}
	section, err := sectionFor(members, given)
	if err != nil {
		return p, err
	}
	req, err := requestFor(section, members)
	if err != nil {
		return p, err
	}
	req.Create = create
	var reply api.AccessReply
	if err = apiclient.Post(ctx, docker.Client(), api.AccessPath, req, &reply); err != nil && !errors.Is(err, apiclient.ErrNoRoute) {
		return p, err
	}
	if reply.Raised {
		note(docker, "Users are now stored in the swarm. This raised the swarm's format level.")
	}
	if isLost := reply.Orphaned && len(req.Proofs) == 0; isLost && !create {
		return p, errors.New(orphanedContexts + ". Put the previous admin section into this manager's node file, or give each user a new context with 'skep credentials add USER --role ROLE'")
	} else if isLost {
		note(docker, "WARNING: %s. Each user needs a new context.", orphanedContexts)
	}
	if reply.Shared && reply.Authority == "" { // the swarm has not issued a certificate to any user
		return prepared{isShared: true}, nil
	}
	if section, err = section.completed(ctx, docker.Client(), reply); err != nil {
		return p, err
	}
	return patchNodeFiles(ctx, docker, section, members, reply)
}

// sectionFor returns the admin section that the nodes need, still without the swarm's CA for users. It takes the CA for nodes
// (server_ca) from a manager's file, so that existing contexts keep working, and makes a new one only if there is none.
func sectionFor(members []member, given []string) (s adminSection, err error) {
	s.port = apiPort
	for _, at := range given {
		host, _, _ := net.SplitHostPort(at)
		s.hosts = config.Union(s.hosts, host)
	}
	if i := slices.IndexFunc(members, func(m member) bool { return m.isManager && len(pki.CertificatesIn(m.keys.Admin.TLS.ServerCA)) > 0 }); i >= 0 {
		return s.like(members[i].keys), nil
	}
	servers, err := pki.NewAuthority("nodes of the swarm", x509.ExtKeyUsageServerAuth, time.Now())
	if err != nil {
		return s, err
	}
	bundle, err := servers.Bundle()
	s.serverCert, s.serverBundle = string(servers.PEM()), string(bundle)
	return s, err
}

// requestFor offers a section to the swarm. It returns an error if a context could not verify a manager.
func requestFor(s adminSection, members []member) (api.AccessRequest, error) {
	req := api.AccessRequest{ServerCA: s.serverBundle, ClientCAs: s.otherCAs, Hosts: config.Union(slices.Clone(s.otherHosts), s.hosts...)}
	for _, m := range members {
		if !m.isManager || m.unread != nil {
			continue
		}
		way, err := s.wayInto(m.keys)
		if err != nil {
			return req, fmt.Errorf("the node file of %s: %w", m.name, err)
		}
		if req.Port == "" {
			req.Port = way.port
		}
		req.Proofs = config.Union(req.Proofs, pki.CertificatesIn(m.keys.Admin.TLS.ServerCA+"\n"+m.keys.Admin.TLS.Cert)...)
	}
	return req, nil
}

// completed adds the swarm's CA for users to the section. If the settings are shared, the swarm's replace the proposed ones.
func (s adminSection) completed(ctx context.Context, c client.APIClient, reply api.AccessReply) (adminSection, error) {
	if reply.Shared {
		s.clientCA, s.otherCAs, s.otherHosts, s.port = reply.Authority, reply.ClientCAs, reply.Hosts, reply.Port
		s.serverCert, s.serverBundle = strings.Join(pki.CertificatesIn(reply.ServerCA), ""), reply.ServerCA
		return s, nil
	}
	err := apiclient.Post(ctx, c, api.AuthorityPath, nil, &s.clientCA)
	return s, apiclient.IfNoRoute(err, "this manager's version of Skep cannot add users: update it first")
}

// patchNodeFiles adds the section to the files of the nodes that do not get it from the swarm, and collects what a context
// needs. A failure is an error for a manager whose file was read, and only a warning for other nodes.
func patchNodeFiles(ctx context.Context, docker command.Cli, section adminSection, members []member, reply api.AccessReply) (prepared, error) {
	isShared := reply.Shared
	p := prepared{isShared: isShared}
	if isShared {
		p.serverCerts = []string{section.serverCert}
	}
	for _, m := range members {
		needsFile := !isShared || m.needsFile()
		if m.unread != nil {
			if needsFile || !m.isDown {
				m.leftOut(docker, m.unread)
			}
			continue
		}
		p.checked++
		section.vsock = m.isImage // the OS image listens on vsock while its file names no address, so the new list must include it
		way, err := section.wayInto(m.keys)
		// A worker never gets the key of server_ca here: any worker can claim to need it, and could then pose as a manager.
		getsKey := strings.Contains(way.patch, indented(section.serverBundle))
		if isShared && needsFile && getsKey && !m.isManager {
			err = errors.New("its node file needs the admin section that 'skep credentials SWARM' prints. Add it, then run 'skep credentials add-nodes'")
		}
		if err == nil && needsFile && way.patch != "" {
			note(docker, "Changing the admin section in the node file of %s.", m.name)
			p.changed++
			err = nodefilecmd.Patch(ctx, docker, m.id, way.patch)
		}
		if err != nil && m.isManager {
			return p, fmt.Errorf("%s: %w", m.name, err)
		} else if err != nil {
			m.leftOut(docker, err)
		}
		// The context does not trust a CA from a worker's file if it can avoid that: the worker could pose as a manager.
		if m.isManager || !isShared {
			p.serverCerts = config.Union(p.serverCerts, way.proof)
		}
		if m.isManager {
			p.addresses = config.Union(p.addresses, way.at(m.address))
			listensEverywhere := way.host == ""
			if public := reply.Public[m.id]; public != "" && listensEverywhere && !mayBePublic(way.at(m.address)) {
				p.public = append(p.public, way.at(public))
			}
		}
		if p.port == "" {
			p.port = way.port
		}
	}
	return p, nil
}

// member is a node of the swarm. isImage is set if it runs the OS image, and its file has no admin.listen.
type member struct {
	id, name, address          string
	isManager, isImage, isDown bool
	// keys are the settings in its node file. unread is the error if that file could not be read.
	keys   adminKeys
	unread error
}

// needsFile reports whether a node cannot rely on the swarm for its users: it
// does not trust the managers, must admit an admin before it can read its data partition, or has closed its port.
func (m member) needsFile() bool {
	has := m.keys.Admin
	listens := slices.ContainsFunc(has.Listen, func(at string) bool { return strings.HasPrefix(at, "tcp://") })
	hasClosedPort := !listens && has.TLS.ClientCA+has.TLS.ServerCA+has.TLS.Cert != ""
	return has.LocalExecOnly || m.keys.Encryption != "" || hasClosedPort
}

func (m member) leftOut(docker command.Cli, why error) {
	note(docker, "WARNING: node %s was skipped, and may reject the user's certificate: %v", m.name, why)
}

// readMembers returns the nodes with their node files. The server comes first, and only its file must be readable.
func readMembers(ctx context.Context, c client.APIClient) (all []member, err error) {
	list, err := c.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return nil, err
	}
	info, err := c.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		m := member{
			id: n.ID, name: apiclient.Printable(n.Description.Hostname), address: n.Status.Addr,
			isManager: n.Spec.Role == swarm.NodeRoleManager, isDown: n.Status.State == swarm.NodeStateDown,
		}
		if n.ManagerStatus != nil {
			m.address, _, _ = net.SplitHostPort(n.ManagerStatus.Addr)
		}
		var file api.NodeFile
		if m.unread = apiclient.Get(ctx, c, apiclient.Query("/skep/node-file", "node", n.ID, "secrets", "1"), &file); m.unread == nil {
			m.unread = yaml.Unmarshal([]byte(file.Text), &m.keys)
			m.isImage = len(m.keys.Admin.Listen) == 0 && apiclient.Get(ctx, c, apiclient.Query("/skep/os/status", "node", n.ID), new(any)) == nil
		}
		switch isServer := n.ID == info.Info.Swarm.NodeID; {
		case isServer && m.unread != nil:
			return nil, m.unread
		case isServer:
			all = slices.Insert(all, 0, m)
		default:
			all = append(all, m)
		}
	}
	if len(all) == 0 || !all[0].isManager {
		return nil, errors.New("this manager is not in the list of its swarm's nodes")
	}
	return all, nil
}
