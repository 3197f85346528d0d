package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// scanner walks over a text that is known to be valid JSON.
type scanner struct {
	text []byte
	at   int
	// size is a lower bound of the stored size of the value, memory one of its size in Go.
	size, memory int
}

// tooLongError is a list, a map or a text above its limit.
type tooLongError struct {
	path, unit string
	has, most  int
}

func (e *tooLongError) Error() string {
	return fmt.Sprintf("%s has %d %s, more than %d", cmp.Or(strings.TrimPrefix(e.path, "."), "the request"), e.has, e.unit, e.most)
}

func tooLong(has, most int, unit string) error {
	if has <= most {
		return nil
	}
	return &tooLongError{unit: unit, has: has, most: most}
}

// below adds a step to the front of an error's path.
func below(step string, err error) error {
	if e, ok := errors.AsType[*tooLongError](err); ok {
		e.path = step + e.path
	}
	return err
}

// next returns the first byte of the next key or value, or the end of an object or a list.
func (s *scanner) next() byte {
	for strings.IndexByte(" \t\r\n,:", s.text[s.at]) >= 0 {
		s.at++
	}
	return s.text[s.at]
}

// value reads a value of type t. t is nil for one that is not decoded, or decodes itself.
func (s *scanner) value(t reflect.Type, most limit, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("invalid JSON: nested deeper than %d", maxDepth)
	}
	switch sh := shapeOf(t); s.next() {
	case '{':
		return s.object(sh, most, depth)
	case '[':
		return s.list(sh, most, depth)
	case '"':
		if quoted := s.quoted(); sh.kind == reflect.String {
			return s.count(len(unquote(quoted)), most)
		}
	default:
		for s.at < len(s.text) && strings.IndexByte(",]}", s.text[s.at]) < 0 {
			s.at++
		}
	}
	return nil
}

// count accounts for a text of n bytes.
func (s *scanner) count(n int, most limit) error {
	if !most.bulk {
		s.size += n + 1
	}
	return tooLong(n, most.text, "bytes")
}

// grow accounts for an entry of a list or a map.
func (s *scanner) grow(sh *shape) error {
	if s.memory += sh.entrySize; s.memory > maxMemory {
		return errors.New("the request has too many entries in all its lists and maps together")
	}
	return nil
}

// quoted reads a string, and returns it with its quotes.
func (s *scanner) quoted() []byte {
	start := s.at
	for s.at++; s.text[s.at] != '"'; s.at++ {
		if s.text[s.at] == '\\' {
			s.at++
		}
	}
	s.at++
	return s.text[start:s.at]
}

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is a valid string
	return []byte(text)
}

// rest counts the keys and values up to the end of the object or list that is being read.
func (s *scanner) rest() (n int) {
	for depth := 0; depth >= 0; {
		switch c := s.next(); {
		case c == ']' || c == '}':
			depth--
			s.at++
			continue
		case depth == 0:
			n++
		}
		if c := s.text[s.at]; c == '[' || c == '{' {
			depth++
			s.at++
		} else {
			_ = s.value(nil, limit{}, 0) // without a type a scalar has no limit
		}
	}
	return n
}

func (s *scanner) list(sh *shape, most limit, depth int) error {
	s.at++
	for n := 0; s.next() != ']'; n++ {
		if n == most.elements && sh.element != nil {
			return tooLong(n+s.rest(), n, "entries")
		}
		if err := cmp.Or(s.grow(sh), s.value(sh.element, most, depth+1)); err != nil {
			return below(fmt.Sprintf("[%d]", n), err)
		}
	}
	s.at++
	return nil
}

func (s *scanner) object(sh *shape, most limit, depth int) error {
	s.at++
	pairs, seen := most.pairs, map[string]bool{}
	if sh.kind != reflect.Map {
		pairs = limitOf("").pairs
	}
	for s.next() != '}' {
		if len(seen) == pairs {
			return tooLong(pairs+s.rest()/2, pairs, "entries")
		}
		key := string(unquote(s.quoted()))
		identity := key
		if sh.kind == reflect.Struct {
			identity = folded(key)
		}
		if seen[identity] {
			return fmt.Errorf("invalid JSON: duplicate key %.200q", key)
		}
		seen[identity] = true
		if err := s.member(sh, identity, most, depth+1); err != nil {
			return err
		}
	}
	s.at++
	return nil
}

// member reads the value of a key.
func (s *scanner) member(sh *shape, key string, most limit, depth int) error {
	if sh.kind == reflect.Map {
		return cmp.Or(s.grow(sh), s.count(len(key), most), s.value(sh.element, most, depth))
	}
	f := sh.fields[key]
	inner := limitOf(f.Name)
	inner.bulk = inner.bulk || most.bulk
	if err := s.value(f.Type, inner, depth); err != nil {
		return below("."+cmp.Or(f.Name, "(unknown key)"), err)
	}
	return nil
}
