package main

import (
	"crypto/tls"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	segmentscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"
)

// With a mechanism, `produce` and `consume` use TLS and SCRAM. Go finds the authority in SSL_CERT_FILE.
var (
	mechanism = os.Getenv("SASL_MECHANISM")
	username  = os.Getenv("SASL_USERNAME")
	password  = os.Getenv("SASL_PASSWORD")
)

// byHash chooses what belongs to the mechanism.
func byHash[T any](sha256, sha512 T) T {
	if mechanism == "SCRAM-SHA-512" {
		return sha512
	}
	return sha256
}

func franzClient(options ...kgo.Opt) (*kgo.Client, error) {
	if mechanism != "" {
		auth := franzscram.Auth{User: username, Pass: password}
		options = append(options, kgo.DialTLS(), kgo.SASL(byHash(auth.AsSha256Mechanism(), auth.AsSha512Mechanism())))
	}
	return kgo.NewClient(options...)
}

// segmentSecurity returns nil for the library's defaults.
func segmentSecurity() (kafka.RoundTripper, *kafka.Dialer) {
	if mechanism == "" {
		return nil, nil
	}
	login, err := segmentscram.Mechanism(byHash(segmentscram.SHA256, segmentscram.SHA512), username, password)
	must(err)
	return &kafka.Transport{TLS: &tls.Config{}, SASL: login}, &kafka.Dialer{TLS: &tls.Config{}, SASLMechanism: login}
}

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	if mechanism != "" {
		config.Net.TLS.Enable = true
		config.Net.SASL.Enable = true
		config.Net.SASL.Mechanism = sarama.SASLMechanism(mechanism)
		config.Net.SASL.User = username
		config.Net.SASL.Password = password
		config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{} }
	}
	return config
}

// sarama leaves SCRAM to another library.
type saramaScram struct{ *scram.ClientConversation }

func (login *saramaScram) Begin(user, password, authzID string) error {
	client, err := byHash(scram.SHA256, scram.SHA512).NewClient(user, password, authzID)
	if err == nil {
		login.ClientConversation = client.NewConversation()
	}
	return err
}
