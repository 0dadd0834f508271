# Scrapes a broker with the default config. For a cluster, list all nodes.
scrape_configs:
  - job_name: klamm
    scrape_interval: 15s
    static_configs:
      - targets: ['127.0.0.1:8081']
