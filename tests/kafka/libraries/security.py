"""The settings for TLS and SASL from the environment. Python finds the authority in SSL_CERT_FILE."""

import os
import ssl


def security():
    """For kafka-python and aiokafka. Nothing without SASL_MECHANISM."""
    if "SASL_MECHANISM" not in os.environ:
        return {}
    return {
        "security_protocol": "SASL_SSL",
        "ssl_context": ssl.create_default_context(),
        "sasl_mechanism": os.environ["SASL_MECHANISM"],
        "sasl_plain_username": os.environ["SASL_USERNAME"],
        "sasl_plain_password": os.environ["SASL_PASSWORD"],
    }
