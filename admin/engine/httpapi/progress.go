package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/moby/moby/api/types/jsonstream"
)

// Progress is a reply of messages, from which clients draw progress bars.
type Progress struct {
	w     http.ResponseWriter
	flush func() error
	// failed is set when an error was sent.
	failed bool
	// lost is set when the client is gone. Nothing is written after that.
	lost bool
}

// NewProgress returns a reply to which nothing was sent yet.
func NewProgress(w http.ResponseWriter) *Progress { return &Progress{w: w} }

// progressLine repeats the error in the field that older clients read.
type progressLine struct {
	jsonstream.Message
	ErrorText string `json:"error,omitempty"`
}

// Send sends a message. The first one begins the reply.
func (p *Progress) Send(m jsonstream.Message) {
	if p.lost {
		return
	}
	if p.flush == nil {
		p.w.Header().Set("Content-Type", "application/json")
		p.w.WriteHeader(http.StatusOK)
		p.flush = http.NewResponseController(p.w).Flush
	}
	line := progressLine{Message: m}
	if m.Error != nil {
		p.failed = true
		line.ErrorText = m.Error.Message
	}
	data, err := json.Marshal(line)
	if err != nil {
		return
	}
	if _, err := p.w.Write(append(data, '\r', '\n')); err != nil {
		p.lost = true
		return
	}
	p.lost = p.flush() != nil
}

// Each calls do for the images until one fails, and reports the result.
func (p *Progress) Each(refs []string, do func(ref string) error) error {
	for _, ref := range refs {
		if err := do(ref); err != nil {
			return p.End(err)
		}
	}
	return p.End(nil)
}

// End reports the result: as the status if nothing was sent yet, else as the last message.
func (p *Progress) End(err error) error {
	switch {
	case err == nil && p.flush == nil:
		p.w.Header().Set("Content-Type", "application/json")
		p.w.WriteHeader(http.StatusOK)
	case err != nil && p.flush == nil:
		return err
	case err != nil && !p.failed:
		p.Send(jsonstream.Message{Error: &jsonstream.Error{Message: err.Error()}})
	}
	return nil
}
