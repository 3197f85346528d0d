// Command app is a web application for the tests of sites. It listens at $HOST and $PORT, and on port 9
// for what must stay unreachable. With $CRASH it ends at once, and with $DELAY it listens late.
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/net/websocket"
)

func main() {
	if os.Getenv("CRASH") != "" {
		log.Fatal("this release is broken")
	}
	delay, _ := time.ParseDuration(os.Getenv("DELAY"))
	<-time.After(delay)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	http.HandleFunc("/", page)
	http.HandleFunc("/auth", auth)
	http.HandleFunc("/dial", dial)
	http.HandleFunc("/note", note)
	http.HandleFunc("/notes", notes)
	http.HandleFunc("/stream", stream)
	http.Handle("/socket", websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) }))
	go func() { log.Fatal(http.ListenAndServe(":9", nil)) }()
	server := &http.Server{Addr: cmp.Or(os.Getenv("HOST"), "0.0.0.0") + ":" + cmp.Or(os.Getenv("PORT"), "8080"), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { log.Print(server.ListenAndServe()) }()
	<-ctx.Done()
	limited, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = server.Shutdown(limited)
}

func page(w http.ResponseWriter, r *http.Request) {
	local := r.Context().Value(http.LocalAddrContextKey)
	fmt.Fprintf(w, "name=%s local=%s path=%s for=%s proto=%s\n",
		os.Getenv("NAME"), local, r.URL.Path, r.Header.Get("X-Forwarded-For"), r.Header.Get("X-Forwarded-Proto"))
}

// note adds one byte to a file of the volume.
func note(w http.ResponseWriter, r *http.Request) {
	f, err := os.OpenFile("/data/notes", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f)
	page(w, r)
}

func notes(w http.ResponseWriter, _ *http.Request) {
	all, _ := os.ReadFile("/data/notes")
	fmt.Fprintln(w, len(all), "notes")
}

// auth admits the clients whose address the proxy names.
func auth(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Forwarded-For") == "" {
		w.WriteHeader(http.StatusForbidden)
	}
}

// dial says whether the task can connect to an address.
func dial(w http.ResponseWriter, r *http.Request) {
	c, err := net.DialTimeout("tcp", r.FormValue("to"), 500*time.Millisecond)
	if err != nil {
		fmt.Fprintln(w, "unreachable")
		return
	}
	_ = c.Close()
	fmt.Fprintln(w, "connected")
}

// stream returns the body piece by piece, and ends with a trailer, as a call of gRPC does.
func stream(w http.ResponseWriter, r *http.Request) {
	c := http.NewResponseController(w)
	w.Header().Set("Trailer", "Grpc-Status")
	for piece := make([]byte, 100); c.Flush() == nil; {
		n, err := r.Body.Read(piece)
		if _, _ = w.Write(piece[:n]); err != nil {
			break
		}
	}
	w.Header().Set("Grpc-Status", "0")
}
