# Two-party inference without I/O. The protocol's loops are optimised; lowering runs once for each model.
tideline_library(twoparty_protocol
  SOURCES arithmetic.cpp circuit.cpp circuit_codec.cpp comparison.cpp cost.cpp dealer.cpp fixed_point.cpp party.cpp plain.cpp
          randomness.cpp scales.cpp steps.cpp
  DEPENDS tideline_base tideline_tensor
  PRIVATE OpenSSL::Crypto fmt::fmt)
tideline_library(twoparty ONCE
  SOURCES activation_operators.cpp builder.cpp layout_operators.cpp linear_operators.cpp lower.cpp lowering.cpp
          onnx_operands.cpp range.cpp rounding.cpp scaling.cpp
  DEPENDS tideline_twoparty_protocol
  PRIVATE tideline_model onnx_proto fmt::fmt)
tideline_test(twoparty_test SOURCES lower_test.cpp protocol_test.cpp
              DEPENDS tideline_twoparty tideline_engine tideline_zoo onnx_proto)
