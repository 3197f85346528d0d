// Package datastore recognises the images of databases, caches and message queues, which Skep calls data stores.
//
// A newer version of a data store may convert its files for good, so it needs more care than an application. An image's
// name says little, but nearly every such image exposes the well-known port of its protocol.
//
// Those ports are also not meant for the internet, so the package decides which published ports are private.
package datastore

import (
	"slices"
	"strconv"
	"strings"
)

// Is reports whether an image with the given EXPOSE entries, such as 5432/tcp, is a data store.
func Is(exposed []string) bool { return slices.ContainsFunc(exposed, isStorePort) }

// Listens reports whether a program that listens on the given TCP ports is a data store.
func Listens(ports []uint16) bool {
	return slices.ContainsFunc(ports, func(port uint16) bool { return isStorePort(strconv.Itoa(int(port))) })
}

func isStorePort(port string) bool {
	switch strings.TrimSuffix(port, "/tcp") {
	case "1433", // SQL Server
		"1521",  // Oracle
		"2181",  // ZooKeeper
		"2379",  // etcd
		"3306",  // MySQL, MariaDB
		"4222",  // NATS
		"5432",  // PostgreSQL
		"5672",  // AMQP
		"5984",  // CouchDB
		"6333",  // Qdrant
		"6379",  // Redis, Valkey
		"7687",  // Neo4j
		"7700",  // Meilisearch
		"8086",  // InfluxDB
		"8108",  // Typesense
		"9009",  // ClickHouse, whose other ports are also those of applications
		"9042",  // Cassandra, ScyllaDB
		"9092",  // Kafka
		"9200",  // Elasticsearch, OpenSearch
		"11211", // memcached
		"26257", // CockroachDB
		"27017": // MongoDB
		return true
	}
	return false
}
