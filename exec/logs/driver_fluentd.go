package logs

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// maxAck bounds a receiver's answer.
const maxAck = 1 << 10

// fluentd sends one event in the message mode of Fluentd's forward protocol, version 1.
func (s *Sender) fluentd(m *message) error {
	var at any = m.Time.Unix()
	if s.cfg.SubSecond { // EventTime, the extension of type 0
		at = &codec.RawExt{Data: binary.BigEndian.AppendUint64(nil, uint64(m.Time.Unix())<<32|uint64(m.Time.Nanosecond()))}
	}
	options := map[string]string{}
	if s.cfg.Ack {
		options["chunk"] = rand.Text()
	}
	var b []byte
	if err := codec.NewEncoderBytes(&b, s.msgpack).Encode([]any{s.tag, at, s.fluentdRecord(m), options}); err != nil {
		return err
	}
	if err := s.write(b); err != nil || !s.cfg.Ack {
		return err
	}
	return s.awaitAck(options["chunk"])
}

func (s *Sender) fluentdRecord(m *message) map[string]string {
	record := map[string]string{"container_id": s.container.ID, "container_name": s.container.Name, "source": "stdout"}
	if m.Stderr {
		record["source"] = "stderr"
	}
	maps.Copy(record, s.attributes)
	record["log"] = string(m.Text)
	if m.ordinal > 0 {
		record["partial_message"], record["partial_id"] = "true", m.id
		record["partial_ordinal"], record["partial_last"] = strconv.Itoa(m.ordinal), strconv.FormatBool(m.last)
	}
	return record
}

func (s *Sender) awaitAck(chunk string) error {
	if err := s.conn.SetReadDeadline(deadline(s.cfg.Receiver.ReadTimeout)); err != nil {
		return err
	}
	var answer map[string]string
	if err := codec.NewDecoder(io.LimitReader(s.conn, maxAck), s.msgpack).Decode(&answer); err != nil {
		return fmt.Errorf("read acknowledgement: %w", err)
	}
	if answer["ack"] != chunk {
		return errors.New("the fluentd server acknowledged a different event than the one that was sent")
	}
	return nil
}
