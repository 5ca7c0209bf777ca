#include <bit>
#include <concepts>
#include <cstring>
#include <type_traits>

#include "models/twoparty/circuit.h"

namespace tideline::twoparty {
namespace {

static_assert(std::endian::native == std::endian::little, "numbers are copied as they are, here and in messages");

// The last character is the version of the protocol, so peers that would compute differently refuse each other's circuits.
constexpr std::string_view kCircuitMagic = "TLC1";

// One list of fields serves both directions. `Value` is const for the encoder.
template <class Coder, class Value>
void code_fields(Coder& coder, Value& v) {
  using Type = std::remove_const_t<Value>;
  const auto each = [&](auto&... fields) { (coder.field(fields), ...); };
  if constexpr (std::same_as<Type, Axis>) {
    each(v.input, v.output, v.kernel, v.stride, v.dilation, v.pad);
  } else if constexpr (std::same_as<Type, Window>) {
    each(v.batch, v.channels, v.rows, v.columns);
  } else if constexpr (std::same_as<Type, Knot>) {
    each(v.position, v.slope);
  } else if constexpr (std::same_as<Type, Gate>) {
    each(v.kind, v.inputs, v.size, v.fraction, v.window, v.filters, v.groups, v.shift, v.count_padding, v.offset, v.slope,
         v.knots);
  } else if constexpr (std::same_as<Type, TensorSpec>) {
    each(v.name, v.dtype, v.shape);
  } else if constexpr (std::same_as<Type, Output>) {
    each(v.spec, v.gate, v.finish, v.length, v.stride);
  } else {
    each(v.inputs, v.gates, v.outputs);
  }
}

struct CircuitEncoder {
  std::string bytes;

  template <class Value>
  void field(const Value& value) {
    if constexpr (std::is_scalar_v<Value>) {
      bytes.append(reinterpret_cast<const char*>(&value), sizeof value);
    } else if constexpr (requires { value.begin(); }) {
      field(static_cast<std::uint32_t>(value.size()));
      for (const auto& element : value) field(element);
    } else {
      code_fields(*this, value);
    }
  }
};

struct CircuitDecoder {
  std::string_view rest;
  bool failed = false;

  template <class Value>
  void field(Value& value) {
    if constexpr (std::same_as<Value, bool>) {
      std::uint8_t byte = 0;
      field(byte);
      failed = failed || byte > 1;
      value = byte == 1;
    } else if constexpr (std::is_scalar_v<Value>) {
      failed = failed || rest.size() < sizeof value;
      if (failed) return;
      std::memcpy(&value, rest.data(), sizeof value);
      rest.remove_prefix(sizeof value);
    } else if constexpr (requires { value.begin(); }) {
      std::uint32_t count = 0;
      field(count);
      // Grows only as bytes are consumed, so a false count allocates nothing.
      for (; count > 0 && !failed; --count) {
        value.push_back({});
        field(value.back());
      }
    } else {
      code_fields(*this, value);
    }
  }
};

}  // namespace

std::string encode_circuit(const Circuit& circuit) {
  CircuitEncoder encoder{std::string(kCircuitMagic)};
  encoder.field(circuit);
  return std::move(encoder.bytes);
}

Result<Circuit> decode_circuit(std::string_view bytes) {
  if (bytes.size() > kCircuitBytesMax || !bytes.starts_with(kCircuitMagic))
    return Error{ErrorCode::kCorrupt, "the bytes are not a circuit of this version of the protocol"};
  CircuitDecoder decoder{bytes.substr(kCircuitMagic.size())};
  Circuit circuit;
  decoder.field(circuit);
  if (decoder.failed || !decoder.rest.empty()) return Error{ErrorCode::kCorrupt, "the circuit is truncated or damaged"};
  TIDELINE_CHECK_OK(validate(circuit));
  return circuit;
}

Sha256 circuit_hash(const Circuit& circuit) { return sha256(encode_circuit(circuit)); }

}  // namespace tideline::twoparty
