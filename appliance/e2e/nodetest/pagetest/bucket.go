package pagetest

import (
	"io"
	"net"
	"os"
	"strings"

	"skep/exec/restic/restictest"
)

// CreateBucket starts an S3 server on loopback, and relays a port of the reader's machine to it. It saves
// the bucket's description in a file, for which the page must show the same variables. It returns the
// description with which the test itself reaches the bucket. With SKEP_WEED=none the target is a folder,
// so that no S3 server has to be installed.
func (p *Page) CreateBucket(file string) string {
	if os.Getenv("SKEP_WEED") == "none" {
		text := "RESTIC_REPOSITORY=" + p.tb.TempDir() + "\nRESTIC_PASSWORD='a long password'\n"
		p.Save(file, text)
		return text
	}
	text := restictest.S3(p.tb)
	server := restictest.Parse(p.tb, text).Host
	l := p.Listen("8333")
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go relay(c, server)
		}
	}()
	for line := range strings.Lines(text) {
		key, _, _ := strings.Cut(line, "=")
		p.Find(p.File(file), "\n("+key+")=")
	}
	p.Save(file, strings.Replace(text, server, l.Addr().String(), 1))
	return text
}

// Listen opens a port of the reader's machine until the test ends.
func (p *Page) Listen(port string) (l net.Listener) {
	must(p.tb, p.client.DoInNetwork(func() (err error) {
		l, err = net.Listen("tcp", net.JoinHostPort(p.client.Addr.String(), port))
		return err
	}))
	p.tb.Cleanup(func() { _ = l.Close() })
	return l
}

func relay(c net.Conn, address string) {
	defer c.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, c)
		_ = server.Close()
	}()
	_, _ = io.Copy(c, server)
}
