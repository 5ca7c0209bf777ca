// One builder per network; each declares its input and its outputs. zoo.cpp lists them. Those that read published weights are in
// trained.h.
#pragma once

#include "models/zoo/onnx_builder.h"

namespace tideline::zoo {

void build_alexnet(OnnxBuilder& b);
void build_branchy_alexnet(OnnxBuilder& b);
void build_branchy_lenet(OnnxBuilder& b);
void build_ddnn(OnnxBuilder& b);
void build_ddnn_concat(OnnxBuilder& b);
void build_ddnn_mean(OnnxBuilder& b);
void build_ds_cnn(OnnxBuilder& b);
void build_inception_v3(OnnxBuilder& b);
void build_kaldi_dnn(OnnxBuilder& b);
void build_lenet_300_100(OnnxBuilder& b);
void build_lenet5(OnnxBuilder& b);
void build_lenet5_caffe(OnnxBuilder& b);
void build_mobilenet_v1(OnnxBuilder& b);
void build_senna_chk(OnnxBuilder& b);
void build_senna_ner(OnnxBuilder& b);
void build_senna_pos(OnnxBuilder& b);
void build_shufflenet(OnnxBuilder& b);
void build_squeezenet(OnnxBuilder& b);
void build_vgg16(OnnxBuilder& b);
void build_vgg19(OnnxBuilder& b);
void build_xception(OnnxBuilder& b);
void build_yolov2(OnnxBuilder& b);

}  // namespace tideline::zoo
