#include "models/twoparty/dealer.h"

#include <cstring>
#include <utility>

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include "core/base/check.h"
#include "models/twoparty/cost.h"
#include "models/twoparty/randomness.h"
#include "models/twoparty/steps.h"

namespace tideline::twoparty {

Result<Material> Material::decode(std::string bytes) {
  Material material(std::move(bytes));
  const std::string& b = material.bytes_;
  const bool has_header = b.size() >= kCorrectionsAt && b.size() <= kMessageBytesMax && b.starts_with(kMaterialMagic);
  const bool for_device = has_header && material.role() == Role::kDevice && b.size() == kCorrectionsAt;
  const bool for_server = has_header && material.role() == Role::kServer && (b.size() - kCorrectionsAt) % sizeof(Word) == 0;
  if (!for_device && !for_server)
    return Error{ErrorCode::kCorrupt, "the bytes are not a dealer's material of this version of the protocol"};
  return material;
}

Material::~Material() { OPENSSL_cleanse(bytes_.data(), bytes_.size()); }

Material::Material(Material&& other) noexcept : bytes_(std::exchange(other.bytes_, {})) {}

Material& Material::operator=(Material&& other) noexcept {
  Material taken(std::move(other));
  bytes_.swap(taken.bytes_);
  return *this;
}

Role Material::role() const {
  TIDELINE_CHECK(!bytes_.empty());
  return static_cast<Role>(bytes_[kRoleAt]);
}

MaterialId Material::id() const {
  TIDELINE_CHECK(!bytes_.empty());
  MaterialId id;
  std::memcpy(id.data(), &bytes_[kIdAt], id.size());
  return id;
}

Sha256 Material::circuit() const {
  TIDELINE_CHECK(!bytes_.empty());
  Sha256 hash;
  std::memcpy(hash.bytes.data(), &bytes_[kHashAt], hash.bytes.size());
  return hash;
}

Result<Deal> deal(const Circuit& circuit) {
  const std::uint64_t server_bytes = cost_of(circuit).server_material;
  const Sha256 hash = circuit_hash(circuit);
  MaterialId id{};
  bool random = RAND_bytes(id.data(), sizeof id) == 1;
  const auto header = [&](Role role, std::size_t capacity) {
    std::string bytes(kMaterialMagic);
    bytes.reserve(capacity);  // growing later would leave copies of the seed behind
    bytes.push_back(static_cast<char>(role));
    bytes.append(id.begin(), id.end());
    bytes.append(hash.bytes.begin(), hash.bytes.end());
    bytes.resize(kCorrectionsAt);
    random = random && RAND_priv_bytes(reinterpret_cast<unsigned char*>(&bytes[kSeedAt]), kSeedBytes) == 1;
    return bytes;
  };
  std::string device = header(Role::kDevice, kCorrectionsAt);
  std::string server = header(Role::kServer, server_bytes);
  if (!random) return Error{ErrorCode::kInternal, "OpenSSL's random generator failed"};

  Dealing dealing(device, server);
  for (const Gate& gate : circuit.gates) deal_gate(dealing, circuit, gate);
  TIDELINE_TRY(Material for_device, Material::decode(std::move(device)));
  TIDELINE_TRY(Material for_server, Material::decode(std::move(server)));
  return Deal{std::move(for_device), std::move(for_server)};
}

}  // namespace tideline::twoparty
