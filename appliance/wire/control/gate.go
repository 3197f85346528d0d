package control

import (
	"context"
	"net/http"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store/errkind"
)

// linkKey is the key of a request's connection in its context.
type linkKey struct{}

func linkFrom(ctx context.Context) *link {
	l, _ := ctx.Value(linkKey{}).(*link)
	return l
}

// Caller returns the node that sent a request; zero for an anonymous one.
func Caller(ctx context.Context) pki.Node {
	if l := linkFrom(ctx); l != nil {
		return l.node
	}
	return pki.Node{}
}

// Source returns the IP address that a request came from.
func Source(ctx context.Context) netip.Addr {
	if l := linkFrom(ctx); l != nil {
		if a, err := netip.ParseAddrPort(l.RemoteAddr().String()); err == nil {
			return a.Addr().Unmap().WithZone("")
		}
	}
	return netip.Addr{}
}

// maxAnonymous is the largest body of an anonymous request, in bytes.
const maxAnonymous = 64 << 10

// gate wraps the mux of a class: it authorizes the caller and checks its hello at every
// request.
func (p *Port) gate(class Class, mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := p.pass(class, r); err != nil {
			// The node may have another class at its next connection.
			w.Header().Set("Connection", "close")
			writeValue(w, statusGate, wire.Refuse(err))
			return
		}
		if class == Anonymous {
			r.Body = http.MaxBytesReader(w, r.Body, maxAnonymous)
		} else {
			r = asClass(class, r)
		}
		mux.ServeHTTP(w, r)
	})
}

// asClass moves a node's request to the routes of its class. A node that was just demoted
// still uses the prefix of its certificate's role.
func asClass(class Class, r *http.Request) *http.Request {
	for _, c := range []Class{Worker, Manager} {
		rest, ok := strings.CutPrefix(r.URL.Path, c.prefix()+"/")
		if !ok || c == class {
			continue
		}
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = class.prefix()+"/"+rest, ""
	}
	return r
}

func (p *Port) pass(class Class, r *http.Request) error {
	l := linkFrom(r.Context())
	if l == nil {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "the connection is not known")
	}
	now, id, text := p.authorize(l), p.cfg.Identity(), r.Header.Get(helloHeader)
	if class == Anonymous && now == Anonymous {
		return nil
	}
	if g := l.hello.Load(); now == class && g != nil && g.id == id && g.text == text {
		return nil
	}
	h, err := parseHeader(text)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	// The hello is checked first, because its error explains more.
	if err := id.check(h, l.node); err != nil {
		return err
	}
	if now != class {
		return denied(l.node, now)
	}
	l.hello.Store(&greeting{text, id})
	return nil
}

// denied returns the error for a node that is not served, and has the class now.
func denied(n pki.Node, now Class) error {
	if now == Early { // no refusal, which the node would take as final
		return errkind.Errorf(errdefs.ErrUnavailable, "this manager does not have the swarm's state yet, and so does not know node %s", n.ID)
	}
	if now == Removed {
		return errkind.Errorf(wire.ErrRemoved, "Permission denied: node %s was removed from swarm", n.ID)
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "the certificate of node %s does not allow it to use this manager", n.ID)
}
