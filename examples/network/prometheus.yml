# Scrapes two signers. Each needs its own job, because it has its own credential.
# Prometheus looks for these files beside this one:
#   musig access add prometheus --role read
#   musig access credentials --cluster bank --token-file prometheus.token   writes prometheus.N.credential
#   musig cluster tls-certificate --cluster bank > signers.pem
global:
  scrape_interval: 5s
scrape_configs:
  - job_name: musig-0
    scheme: https
    authorization:
      credentials_file: prometheus.0.credential
    tls_config: &tls
      ca_file: signers.pem
      # For targets that are not in the certificates, such as the IP addresses of pods. Every
      # signer's certificate has this name. Leave it out behind a proxy that routes by name.
      # server_name: musig
    static_configs:
      - targets: ["api.a.example:443"]
        # The alert rules and the dashboard expect one job label for the whole cluster.
        labels: { job: musig }
  - job_name: musig-1
    scheme: https
    authorization:
      credentials_file: prometheus.1.credential
    tls_config: *tls
    static_configs:
      - targets: ["api.b.example:443"]
        labels: { job: musig }
