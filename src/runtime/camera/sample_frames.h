// Frames for tests of what reads streams of them.
#pragma once

#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <turbojpeg.h>

#include "core/tensor/npy.h"

namespace tideline::camera::samples {

// Noise, so that its coded pixels hold every byte; `progressive` ones have several scans.
inline std::string jpeg(int side, unsigned seed, bool progressive = false) {
  std::mt19937 random(seed);
  std::vector<unsigned char> pixels(static_cast<std::size_t>(3 * side * side));
  for (unsigned char& pixel : pixels) pixel = static_cast<unsigned char>(random());
  tjhandle compressor = tjInitCompress();
  unsigned char* bytes = nullptr;
  unsigned long size = 0;
  EXPECT_EQ(tjCompress2(compressor, pixels.data(), side, 0, side, TJPF_RGB, &bytes, &size, TJSAMP_420, 90,
                        progressive ? TJFLAG_PROGRESSIVE : 0),
            0);
  std::string file(reinterpret_cast<char*>(bytes), size);
  tjFree(bytes);
  tjDestroy(compressor);
  return file;
}

// Behind its start a segment that looks like a whole picture: cameras put thumbnails there.
inline std::string with_thumbnail(const std::string& file) {
  const std::string thumbnail = jpeg(8, 1);
  const std::size_t length = thumbnail.size() + 2;
  return file.substr(0, 2) + "\xff\xe1" + static_cast<char>(length >> 8) + static_cast<char>(length & 0xff) + thumbnail +
         file.substr(2);
}

inline std::string chunk(const std::string& type, const std::string& data) {
  std::string bytes;
  for (int shift = 24; shift >= 0; shift -= 8) bytes += static_cast<char>(data.size() >> shift & 0xff);
  return bytes + type + data + "crc!";
}
inline std::string png() {
  return "\x89PNG\r\n\x1a\n" + chunk("IHDR", std::string(13, '\1')) + chunk("IDAT", "IEND") + chunk("IEND", "");
}

inline std::string npy(float value) {
  const TensorSpec spec{"x", DType::kFloat32, {2, 3}};
  const std::vector<float> numbers(6, value);
  return *write_npy({&spec, std::as_bytes(std::span(numbers))});
}

}  // namespace tideline::camera::samples
