package main

import (
	"bytes"
	"fmt"
	"math/big"
	"os"

	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/access/adminapi"
)

// prices is a price book. What it does not name costs nothing.
type prices struct {
	Currency string `yaml:"currency"`
	Requests price  `yaml:"million_requests"`
	In       price  `yaml:"gb_in"`
	Out      price  `yaml:"gb_out"`
	Held     price  `yaml:"gb_hour"`
}

// price is exact: money is not rounded before the end.
type price struct{ big.Rat }

// UnmarshalYAML reads the number as it is written.
func (p *price) UnmarshalYAML(n *yaml.Node) error {
	if _, ok := p.SetString(n.Value); !ok || n.Kind != yaml.ScalarNode || p.Sign() < 0 {
		return fmt.Errorf("line %d: %q is no price; write 0.08", n.Line, n.Value)
	}
	return nil
}

// readPrices reads a price book; nil: there is none.
func readPrices(name string) (*prices, error) {
	if name == "" {
		return nil, nil
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, usageError{err.Error()}
	}
	book, d := new(prices), yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(book); err != nil {
		return nil, usagef("%s is no price book: %v", name, err)
	}
	return book, nil
}

// amount is what a row costs.
func (p *prices) amount(r *adminapi.UsageRow) string {
	sum := new(big.Rat)
	for _, one := range []struct {
		n, per uint64
		price  *price
	}{{r.Requests, 1e6, &p.Requests}, {r.InBytes, 1e9, &p.In}, {r.OutBytes, 1e9, &p.Out}, {r.Held, 3600e9, &p.Held}} {
		part := new(big.Rat).SetFrac(bigOf(one.n), bigOf(one.per))
		sum.Add(sum, part.Mul(part, &one.price.Rat))
	}
	return sum.FloatString(6)
}
