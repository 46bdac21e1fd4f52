package main

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A codec converts between JSON and a format. The sr package itself only adds the header.
type codec struct {
	encode, decode func([]byte) ([]byte, error)
	index          []int
}

var formats = map[string]struct {
	schemaType           sr.SchemaType
	extension, reference string
	compile              func(schema string, references map[string]string) codec
}{
	"avro":     {sr.TypeAvro, ".avsc", "shop.Customer", compileAvro},
	"protobuf": {sr.TypeProtobuf, ".proto", "shop/customer.proto", compileProtobuf},
	"json":     {sr.TypeJSON, ".json", "customer.json", compileJSON},
}

type avroOrder struct {
	ID       int `avro:"id" json:"id"`
	Customer struct {
		Name string `avro:"name" json:"name"`
	} `avro:"customer" json:"customer"`
	Placed string `avro:"placed" json:"placed"`
	Note   string `avro:"note" json:"note,omitempty"`
}

func compileAvro(text string, references map[string]string) codec {
	var names avro.SchemaCache
	for _, reference := range references {
		must(avro.ParseWithCache(reference, "", &names))
	}
	schema := must(avro.ParseWithCache(text, "", &names))
	return codec{
		encode: func(data []byte) ([]byte, error) {
			var value avroOrder
			check(json.Unmarshal(data, &value))
			return avro.Marshal(schema, value)
		},
		decode: func(data []byte) ([]byte, error) {
			var value avroOrder
			check(avro.Unmarshal(schema, data, &value))
			return json.Marshal(value)
		},
	}
}

func compileProtobuf(text string, files map[string]string) codec {
	files["order.proto"] = text
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	descriptor := must(compiler.Compile(ctx, "order.proto"))[0].Messages().ByName("Order")
	return codec{
		index: []int{descriptor.Index()},
		encode: func(data []byte) ([]byte, error) {
			message := dynamicpb.NewMessage(descriptor)
			check(protojson.Unmarshal(data, message))
			return proto.MarshalOptions{Deterministic: true}.Marshal(message)
		},
		decode: func(data []byte) ([]byte, error) {
			message := dynamicpb.NewMessage(descriptor)
			check(proto.Unmarshal(data, message))
			return protojson.Marshal(message)
		},
	}
}

func compileJSON(text string, files map[string]string) codec {
	files["order.json"] = text
	compiler := jsonschema.NewCompiler()
	for name, file := range files {
		check(compiler.AddResource(name, must(jsonschema.UnmarshalJSON(strings.NewReader(file)))))
	}
	schema := must(compiler.Compile("order.json"))
	validate := func(data []byte) ([]byte, error) {
		return data, schema.Validate(must(jsonschema.UnmarshalJSON(bytes.NewReader(data))))
	}
	return codec{encode: validate, decode: validate}
}
