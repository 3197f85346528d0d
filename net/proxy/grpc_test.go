package proxy_test

import (
	"crypto/tls"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	pt "skep/net/proxy/proxytest"
)

func TestForward_CarriesGRPC(t *testing.T) {
	l, backend, service := pt.Must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer(), health.NewServer()
	pb.RegisterHealthServer(backend, service)
	go func() { _ = backend.Serve(l) }()
	defer backend.Stop()
	address := l.Addr().(*net.TCPAddr).AddrPort()
	c := pt.Config(pt.Route("a.test", "/", address))
	c.Routes = append(c.Routes, pt.Route("off.test", "/", address))
	c.Routes[0].H2C, c.Routes[1].H2C = true, true
	s := serve(t, c)
	for _, way := range []struct {
		host, port string
		security   credentials.TransportCredentials
	}{{"a.test", "443", credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})}, {"off.test", "80", insecure.NewCredentials()}} {
		s.Set(c)
		conn := pt.Must(grpc.NewClient("passthrough:///127.0.0.1:"+way.port, grpc.WithAuthority(way.host), grpc.WithTransportCredentials(way.security), grpc.WithNoProxy()))
		defer conn.Close()
		client := pb.NewHealthClient(conn)
		pt.Equal(t, "call", pt.Must(client.Check(t.Context(), &pb.HealthCheckRequest{})).GetStatus(), pb.HealthCheckResponse_SERVING)
		_, err := client.Check(t.Context(), &pb.HealthCheckRequest{Service: "unknown"})
		pt.Equal(t, "response of trailers alone", status.Code(err), codes.NotFound)

		stream := pt.Must(client.Watch(t.Context(), &pb.HealthCheckRequest{Service: way.host}))
		pt.Equal(t, "first event", pt.Must(stream.Recv()).GetStatus(), pb.HealthCheckResponse_SERVICE_UNKNOWN)
		s.Set(plain())
		service.SetServingStatus(way.host, pb.HealthCheckResponse_SERVING)
		pt.Equal(t, "event after the task has left", pt.Must(stream.Recv()).GetStatus(), pb.HealthCheckResponse_SERVING)
	}
}
