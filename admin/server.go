package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
)

// Server serves the API on its listeners.
type Server struct {
	Listeners []net.Listener
	Handler   http.Handler
	// Gate admits the requests on tcp. Nil means that the handshake alone does.
	Gate   *Gate
	Logger *slog.Logger
	// Grace is how long requests may continue after ctx ends; zero means five
	// seconds.
	Grace time.Duration
}

// Run serves until ctx ends, then waits for running requests, for Grace at most.
// The contexts of requests end with ctx. Run closes the listeners.
func (s *Server) Run(ctx context.Context) error {
	srv := &http.Server{
		Handler:           http.HandlerFunc(s.identify),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       connContext,
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(s.Logger.Handler(), slog.LevelDebug),
	}
	g, gctx := errgroup.WithContext(ctx)
	for _, l := range s.Listeners {
		g.Go(func() error {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		})
	}
	g.Go(func() error {
		<-gctx.Done()
		grace := s.Grace
		if grace == 0 {
			grace = 5 * time.Second
		}
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
		defer cancel()
		if err := srv.Shutdown(last); err != nil {
			return srv.Close()
		}
		return nil
	})
	return g.Wait()
}

// identify adds the principal of TLS connections to the request's context.
func (s *Server) identify(w http.ResponseWriter, r *http.Request) {
	if r.TLS != nil && s.Gate != nil {
		var doubt error
		if before := s.Gate.before.Load(); before != nil {
			doubt = (*before)(r, tlsPeer(r))
		}
		leave, err := s.Gate.enter(r)
		if err != nil {
			s.Logger.WarnContext(r.Context(), "refused request", "principal", tlsPeer(r), "reason", err)
			refuse(w, http.StatusForbidden, err.Error())
			return
		}
		defer leave()
		if doubt != nil {
			s.Logger.WarnContext(r.Context(), "refused request", "principal", tlsPeer(r), "reason", doubt)
			refuse(w, http.StatusServiceUnavailable, doubt.Error())
			return
		}
		r = r.WithContext(s.Gate.withHosts(r.Context()))
		if used := s.Gate.used.Load(); used != nil {
			(*used)(r.TLS.VerifiedChains[0][0])
		}
	}
	if r.TLS != nil {
		r = r.WithContext(WithPrincipal(r.Context(), tlsPeer(r)))
	}
	s.Handler.ServeHTTP(w, r)
}

func connContext(ctx context.Context, c net.Conn) context.Context {
	if v, ok := c.(*identifiedConn); ok {
		return WithPrincipal(context.WithValue(ctx, connKey{}, c), v.peer)
	}
	if secured, ok := c.(*tls.Conn); ok {
		return withConn(ctx, secured)
	}
	return ctx
}
