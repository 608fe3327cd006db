# Scrapes the nodes of compose.yaml. For other setups, list your nodes' http.listen addresses.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: bindery
    static_configs:
      - targets: ["node1:18389", "node2:18389", "node3:18389"]
      # - targets: ["node4:18389", "node5:18389"]
