// franz-go's sr package. ../../test_registry_clients.py describes the arguments.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/sr"
)

var (
	ctx       = context.Background()
	client    = must(sr.NewClient(sr.URLs(os.Args[1])))
	format    = formats[os.Args[2]]
	directory = os.Args[3]
)

// An order has its own type because a Serde finds the encoder by type.
type order struct{ json.RawMessage }

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func load(name string) sr.Schema {
	text := must(os.ReadFile(filepath.Join(directory, name+format.extension)))
	return sr.Schema{Schema: string(text), Type: format.schemaType}
}

func register(version int) (sr.SubjectSchema, error) {
	customer := must(client.CreateSchema(ctx, "customer", load("shop/customer")))
	schema := load(fmt.Sprintf("order-%d", version))
	schema.References = []sr.SchemaReference{
		{Name: format.reference, Subject: customer.Subject, Version: customer.Version},
	}
	return client.CreateSchema(ctx, "orders-value", schema)
}

// serdeOf compiles the schema and its references as the registry returns them.
func serdeOf(id int) *sr.Serde {
	schema := must(client.SchemaByID(ctx, id))
	references := map[string]string{}
	for _, it := range schema.References {
		references[it.Name] = must(client.SchemaByVersion(ctx, it.Subject, it.Version)).Schema.Schema
	}
	codec := format.compile(schema.Schema, references)
	serde := sr.NewSerde()
	serde.Register(id, order{}, sr.Index(codec.index...),
		sr.EncodeFn(func(value any) ([]byte, error) { return codec.encode(value.(order).RawMessage) }),
		sr.DecodeFn(func(data []byte, value any) (err error) {
			value.(*order).RawMessage, err = codec.decode(data)
			return err
		}))
	return serde
}

func write(orders []string) any {
	var records []string
	for index, text := range orders {
		serde := serdeOf(must(register(index + 1)).ID)
		records = append(records, hex.EncodeToString(must(serde.Encode(order{[]byte(text)}))))
	}
	_, err := register(3)
	rejection, ok := errors.AsType[*sr.ResponseError](err)
	if !ok {
		panic(fmt.Sprint("the incompatible schema was not rejected: ", err))
	}
	return map[string]any{"records": records, "rejected": rejection.StatusCode}
}

func read(records []string) any {
	orders := make([]order, len(records))
	for index, text := range records {
		record := must(hex.DecodeString(text))
		id, _, err := new(sr.ConfluentHeader).DecodeID(record)
		check(err)
		check(serdeOf(id).Decode(record, &orders[index]))
	}
	return orders
}

func main() {
	command := map[string]func([]string) any{"write": write, "read": read}[os.Args[4]]
	check(json.NewEncoder(os.Stdout).Encode(command(os.Args[5:])))
}
