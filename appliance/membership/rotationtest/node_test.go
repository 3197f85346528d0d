package rotationtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/imageapi"
	"skep/admin/engine/networkapi"
	"skep/admin/swarmadmin"
	"skep/appliance/agent"
	"skep/appliance/keystore"
	"skep/appliance/membership"
	"skep/appliance/membership/address"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/labelspec"
	"skep/store/object"
)

// This file puts one node together, as package appliance does.

// run is the node's process. It returns when ctx ends, or with the error for which a real process would exit.
func (p *process) run(ctx context.Context) error {
	ctx = control.WithNetwork(ctx, p)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaderField: p.sendsHeader})
	audit, err := admin.OpenAudit(filepath.Join(p.dir, "audit"), p.w.auditKeys)
	if err != nil {
		return err
	}
	defer audit.Close()
	booted := func() {}
	keys, err := identity.Open(p.dir)
	if errors.Is(err, identity.ErrLocked) {
		keys, booted, err = p.awaitUnlock(ctx, audit)
	}
	if err != nil {
		return err
	}
	defer keys.Close()
	keys.InterceptWrites(p.writesKeystore)
	m := p.newMembership(keys)
	routes, err := p.routes(m, keys)
	if err == nil {
		err = p.serve(ctx, audit, routes, m)
	}
	if err != nil {
		return err
	}
	booted()
	rotation := &keystore.Rotation{Keys: keys, Logger: p.logger}
	return m.Run(ctx, membership.Parts{Executor: noTasks{p, m}, Describe: p.describe, Rekey: rotation.Run})
}

// awaitUnlock serves the API of a locked node. The caller calls booted once it serves the full API.
func (p *process) awaitUnlock(ctx context.Context, audit *admin.Audit) (keys *identity.Keystore, booted func(), err error) {
	lock := keystore.NewLock(p.dir, nil, nil, p.logger)
	routes := swarmadmin.LockedRoutes(&httpapi.Router{Logger: p.logger}, lock.State, lock.TryKey)
	if err := p.serve(ctx, audit, routes, nil); err != nil {
		return nil, nil, err
	}
	select {
	case keys = <-lock.Opened():
		return keys, lock.Booted, nil
	case <-ctx.Done():
	}
	p.requests.Wait() // one of them may still open the keystore
	select {
	case keys = <-lock.Opened():
		_ = keys.Close()
	default:
	}
	return nil, nil, ctx.Err()
}

func (p *process) newMembership(keys *identity.Keystore) *membership.Membership {
	file := config.Swarm{Listen: netip.AddrPortFrom(p.addr, address.DefaultPort).String(), Availability: "active"}
	if p.machine == p.w.machines[0] {
		file.Init = &config.Init{}
	}
	return membership.New(membership.Config{
		File: file, Dir: p.dir, Keys: keys, Fatal: p.exit, EditReplica: p.editReplica, Logger: p.logger,
		Links: func() ([]address.Link, error) { return []address.Link{{Name: "lo", Addrs: []netip.Addr{p.addr}}}, nil },
	})
}

// routes returns the routes of the API that need no containers.
func (p *process) routes(m *membership.Membership, keys *identity.Keystore) ([]admin.Route, error) {
	api, err := engine.New(engine.Config{
		Swarm: m, OwnKey: func() seal.Secret { return keys.UnlockKey() }, Events: eventlog.NewJournal(), Logger: p.logger,

		Host: struct{ hostapi.Host }{}, Containers: struct{ hostapi.Containers }{}, Images: struct{ imageapi.Images }{},
		Volumes: struct{ hostapi.Volumes }{}, Networks: struct{ networkapi.Networks }{}, TaskLogs: struct{ taskLogs }{},
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(api.Routes(), func(r admin.Route) bool {
		return !strings.Contains(r.Pattern, "/swarm") && !strings.Contains(r.Pattern, " /secrets")
	}), nil
}

// serve makes routes the node's API. m is nil while the node is locked.
func (p *process) serve(ctx context.Context, audit *admin.Audit, routes []admin.Route, m *membership.Membership) error {
	mux, err := admin.NewMux(admin.MuxConfig{Routes: routes, Audit: audit, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: "uid 0", Transport: "unix", Role: admin.Admin})
	p.w.locked(func() { p.api = &api{ctx: ctx, handler: new(httpapi.Router).Versioned(mux), membership: m} })
	return nil
}

// api is what a process serves.
type api struct {
	// ctx is the parent of the requests' contexts.
	ctx     context.Context
	handler http.Handler
	// membership is nil while the node is locked.
	membership *membership.Membership
}

func (p *process) describe(tls swarm.TLSInfo) swarm.NodeDescription {
	return swarm.NodeDescription{
		Hostname: p.name, TLSInfo: tls, Platform: swarm.Platform{OS: "linux", Architecture: "x86_64"},
		Engine: swarm.EngineDescription{Labels: map[string]string{labelspec.Format: fmt.Sprint(object.CurrentFormat)}},
	}
}

// noTasks is the executor of a swarm without services.
type noTasks struct {
	p *process
	m *membership.Membership
}

func (e noTasks) Describe(context.Context) (swarm.NodeDescription, error) {
	return e.p.describe(e.m.TLSInfo()), nil
}

func (noTasks) Controller(*object.Assignment) (agent.Controller, error) {
	return nil, errors.ErrUnsupported
}

func (noTasks) Retain(context.Context, []string) error { return nil }

// taskLogs can be embedded: [hostapi.TaskLogs] has a method of its own name.
type taskLogs = hostapi.TaskLogs
