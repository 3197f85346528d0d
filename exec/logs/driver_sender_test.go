package logs_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/moby/moby/api/types/container"

	"skep/exec/logconfig"
	"skep/exec/logline"
	"skep/exec/logs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sender returns one for a driver with options. Whatever address they have, it sends to this one.
func sender(t *testing.T, to net.Addr, request string) *logs.Sender {
	t.Helper()
	words, options := strings.Fields(request), map[string]string{"labels": "my.colour"}
	for _, o := range words[1:] {
		key, value, _ := strings.Cut(o, "=")
		options[key] = value
	}
	cfg := must(logconfig.Parse(words[0], options))
	cfg.Receiver.Address = to.String()
	s := logs.NewSender(cfg, &container.InspectResponse{
		ID: "0123456789abcdef", Name: "/web", Path: "sh",
		Config:     &container.Config{Image: "busybox", Labels: map[string]string{"my.colour": "a\nb"}},
		HostConfig: &container.HostConfig{LogConfig: container.LogConfig{Config: options}},
	}, "n1")
	t.Cleanup(s.Close)
	return s
}

func line(text string) logline.Line {
	return logline.Line{Time: time.Unix(0x61626364, 0x01020304).UTC(), Stderr: true, Text: []byte(text)}
}

// listen returns an address for datagrams, and a function that returns the next one.
func listen(t *testing.T, network, address string) (net.Addr, func() []byte) {
	t.Helper()
	c := must(net.ListenPacket(network, address))
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr(), func() []byte {
		b := make([]byte, 1<<16)
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		return b[:must(c.(io.Reader).Read(b))]
	}
}

func TestFormats(t *testing.T) {
	addr, next := listen(t, "unixgram", filepath.Join(t.TempDir(), "s"))
	stamp, pid := line("").Time.Local().Format(time.Stamp), os.Getpid()
	for request, parts := range map[string][]string{
		"syslog": {fmt.Sprintf("<27>%s 0123456789ab[%d]: hi\n", stamp, pid)},
		"syslog syslog-format=rfc3164 syslog-facility=local0": {"<131>" + stamp + " n1 0123456789ab["},
		"syslog syslog-format=rfc5424micro tag={{.Name}}":     {fmt.Sprintf("<27>1 2021-10-10T03:52:04.016909Z n1 web %d web - hi\n", pid)},
		`syslog syslog-format=rfc5424 tag=a{{"\x20"}}b`:       {fmt.Sprintf(" n1 a_b %d a_b - hi\n", pid)},
		"journald": {"MESSAGE=hi\n", "PRIORITY=3\n", "CONTAINER_NAME=web\n", "MY_COLOUR\n\x03\x00\x00\x00\x00\x00\x00\x00a\nb\n"},
		"fluentd fluentd-address=unix:///s tag=t":                             {"\x94\xa1t", "abcd\x85", "\xa3log\xa2hi", "\xa6source\xa6stderr", "\xa4/web"},
		"fluentd fluentd-address=unix:///s fluentd-sub-second-precision=true": {"\xd7\x00abcd\x01\x02\x03\x04"},
	} {
		sender(t, addr, request).Send(t.Context(), line("hi\n"))
		got := string(next())
		for _, part := range parts {
			if !strings.Contains(got, part) {
				t.Errorf("%s: got %q, want %q in it", request, got, part)
			}
		}
	}
	s := sender(t, addr, "journald")
	for _, tt := range [][2]string{{"a", "PARTIAL_MESSAGE=true"}, {"b\n", "PARTIAL_ORDINAL=2"}, {"c", "PARTIAL_ORDINAL=1"}} {
		s.Send(t.Context(), line(tt[0]))
		if got := string(next()); !strings.Contains(got, tt[1]) {
			t.Errorf("piece %q: got %q", tt[0], got)
		}
	}
}

func TestGELF_CompressesAndChunks(t *testing.T) {
	addr, next := listen(t, "udp", "127.0.0.1:0")
	random := make([]byte, 3000)
	rand.Read(random)
	for kind, open := range map[string]func(io.Reader) io.Reader{
		"":     func(r io.Reader) io.Reader { return must(gzip.NewReader(r)) },
		"zlib": func(r io.Reader) io.Reader { return must(zlib.NewReader(r)) },
		"none": func(r io.Reader) io.Reader { return r },
	} {
		s := sender(t, addr, "gelf gelf-address=udp://h gelf-compression-type="+kind)
		for _, text := range []string{"short", fmt.Sprintf("%x", random)} {
			s.Send(t.Context(), line(text+"\n"))
			b := next()
			if text != "short" {
				for range b[11] - 1 {
					b = append(b, next()[12:]...)
				}
				b = b[12:]
			}
			var got map[string]any
			err := json.NewDecoder(open(bytes.NewReader(b))).Decode(&got)
			if err != nil || got["short_message"] != text || got["level"] != 3.0 || got["_my.colour"] != "a\nb" || got["host"] != "n1" {
				t.Errorf("%q: got %v, %v", kind, got, err)
			}
		}
	}
}

func TestSend_LosesNoLineToAClosedConnection(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	_ = l.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute))
	s := sender(t, l.Addr(), "gelf gelf-address=tcp://h gelf-tcp-reconnect-delay=0")
	defer l.Close()
	for _, text := range []string{"first", "second"} {
		s.Send(t.Context(), line(text+"\n"))
		c := must(l.Accept())
		if got := must(bufio.NewReader(c).ReadString(0)); !strings.Contains(got, text) {
			t.Errorf("got %q", got)
		}
		_ = c.(*net.TCPConn).SetLinger(10) // Close returns when the sender's kernel knows
		c.Close()
	}
}

func TestFluentd_RetriesWithoutAnAck(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	go func() {
		for i := range 4 {
			c, h := must(l.Accept()), &codec.MsgpackHandle{WriteExt: true}
			var event []any
			codec.NewDecoder(c, h).MustDecode(&event)
			if i == 3 {
				codec.NewEncoder(c, h).MustEncode(map[string]any{"ack": event[3].(map[any]any)["chunk"]})
			}
			c.Close()
		}
	}()
	s := sender(t, l.Addr(), "fluentd fluentd-request-ack=true fluentd-max-retries=1 fluentd-retry-wait=1ms")
	for want := range uint64(2) { // the first line is dropped
		if s.Send(t.Context(), line("hi\n")); s.Count() != want || (s.Problem() == nil) != (want == 1) {
			t.Errorf("sent %d lines, %v; want %d", s.Count(), s.Problem(), want)
		}
	}
}

func TestSyslog_ChecksTheServersCertificate(t *testing.T) {
	lender := httptest.NewTLSServer(nil) // of a certificate
	lender.Close()
	l := must(tls.Listen("tcp", "127.0.0.1:0", lender.TLS))
	defer l.Close()
	got := make(chan string, 3)
	go func() {
		for range cap(got) {
			c := must(l.Accept())
			text, _ := bufio.NewReader(c).ReadString('\n')
			c.Close()
			got <- text
		}
	}()
	const request = "syslog syslog-address=tcp+tls://h syslog-format=rfc5424 "
	if err := sender(t, l.Addr(), request).Connect(t.Context()); err == nil || <-got != "" {
		t.Fatal("an unknown certificate was accepted")
	}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: lender.Certificate().Raw})...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, option := range []string{"syslog-tls-ca-cert=" + ca, "syslog-tls-skip-verify=true"} {
		s := sender(t, l.Addr(), request+option)
		if err := s.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.Send(t.Context(), line("hi\n"))
		if length, text, _ := strings.Cut(<-got, " "); length != fmt.Sprint(len(text)) || !strings.HasSuffix(text, " - hi\n") {
			t.Errorf("got %s %q", length, text)
		}
	}
}
