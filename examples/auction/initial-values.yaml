user:admin:
  owner: !publicKey admin
  balance: 0
feePercent: 5
