user:admin:
  owner: !publicKey admin
  balance: 0
feePercent: 5
musig:reader:all: ["lot:*", open-lots, feePercent]
